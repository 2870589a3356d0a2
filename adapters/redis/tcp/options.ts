/**
 * The options of the Redis broker for TCP, and their checks.
 *
 * @module
 */
import { readFileSync } from "node:fs";
import * as v from "valibot";
import { flag, options } from "../../kit/core.ts";
import { checkOptions, unchecked } from "../../kit/options.ts";
import { REDIS_BROKER, type RedisSettings, SETTING_SCHEMAS, unusableRedis } from "../settings.ts";
import { type RedisAddress, type RedisNode, readAddress } from "./address.ts";

export interface RedisTcpOptions extends RedisSettings {
  /**
   * `redis://USER:PASSWORD@HOST:PORT/DATABASE`, or `rediss://` for TLS. Only the host is required. A cluster
   * is `redis+cluster://HOST,HOST`, and sentinels are `redis+sentinel://HOST,HOST?name=PRIMARY`.
   */
  readonly url: string;
  /** For `rediss://`. The URL can name files instead: `?ca=FILE&cert=FILE&key=FILE`. */
  readonly tls?: RedisTls;
}

/** Certificates and keys are PEM texts. */
export interface RedisTls {
  /** The certificates to trust. Default: those that the runtime trusts. */
  readonly ca?: string;
  /** The client's certificate, if Redis asks for one. */
  readonly cert?: string;
  /** The private key of `cert`. */
  readonly key?: string;
  /** The name that the server's certificate must have. Default: the URL's host. */
  readonly servername?: string;
  /**
   * False to accept any certificate, as Heroku requires. The connection is still encrypted, but anyone on the
   * way can pose as the server. In the URL: `?rejectUnauthorized=false`. Default true.
   */
  readonly rejectUnauthorized?: boolean;
}

/** Everything that opening a connection needs. */
export interface Endpoint extends RedisAddress {
  readonly tls: RedisTls;
}

/** A buffer and a list of certificates pass too, as they do in `node:tls`. */
const PEM = v.optional(
  v.custom<string>((pem) => String(pem).includes("-----BEGIN "), "a text in PEM format, with -----BEGIN"),
);

const TLS = options({
  ca: PEM,
  cert: PEM,
  key: PEM,
  servername: unchecked<string>(),
  rejectUnauthorized: v.optional(flag),
});

const OPTIONS = options({
  url: v.string("an address such as redis://localhost:6379"),
  tls: v.optional(TLS),
  ...SETTING_SCHEMAS,
});

/** @throws {InvalidOptionError} when an option is unknown or invalid. The message shows no text of them. */
export function resolveEndpoint(options: RedisTcpOptions): Endpoint {
  const { url, tls } = checkOptions(REDIS_BROKER, OPTIONS, options);
  const address = readAddress(url, (fault, fix) => {
    throw unusableRedis(`${fault}. ${fix}`);
  });
  if (tls !== undefined && !address.isTls)
    throw unusableRedis("tls is given, but the URL does not begin with rediss://");
  const files = Object.entries(address.files).map(([name, path]) => [name, readPem(name, path)]);
  const { rejectUnauthorized = address.rejectUnauthorized, ...given } = tls ?? {};
  const merged = {
    ...Object.fromEntries(files),
    ...given,
    ...(!rejectUnauthorized && { rejectUnauthorized }),
  };
  return { ...address, tls: checkOptions(REDIS_BROKER, TLS, merged) as RedisTls };
}

/** Returns the endpoint of one node of a cluster, of a sentinel, or of the primary that they name. */
export function endpointAt(endpoint: Endpoint, { host, port }: RedisNode): Endpoint {
  const origin = `redis${endpoint.isTls ? "s" : ""}://${host.includes(":") ? `[${host}]` : host}:${port}`;
  return { ...endpoint, host, port, origin };
}

function readPem(name: string, path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch (error) {
    const { code, name: kind } = error as Error & { code?: string };
    throw unusableRedis(`the file in the URL's parameter ${name} cannot be read (${code ?? kind})`);
  }
}
