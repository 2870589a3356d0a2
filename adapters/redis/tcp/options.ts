/**
 * The options of the Redis broker for TCP, and their checks.
 *
 * @module
 */
import { readFileSync } from "node:fs";
import { assertKnownFields } from "../../../src/util/validate.ts";
import { checkOptions, checkText } from "../../kit/checks.ts";
import { type RedisSettings, refusal, SETTINGS, WHAT } from "../settings.ts";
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

const OPTION_FIELDS: ReadonlySet<string> = new Set(["url", "tls", ...SETTINGS]);
const TLS_FIELDS: ReadonlySet<string> = new Set<keyof RedisTls>([
  "ca",
  "cert",
  "key",
  "servername",
  "rejectUnauthorized",
]);

/** @throws {TypeError} when an option is unknown or has a wrong value. The message shows no value. */
export function resolveEndpoint(options: RedisTcpOptions): Endpoint {
  checkOptions(WHAT, options, "{ url }");
  assertKnownFields(`use ${WHAT}`, "", options, OPTION_FIELDS);
  const url = checkText(WHAT, "url", options.url, "give the address, as in redis://localhost:6379");
  const address = readAddress(url, (fault, fix) => {
    throw refusal(`${fault}. ${fix}`);
  });
  if (options.tls !== undefined) {
    if (!address.isTls) throw refusal("tls is given, but the URL does not begin with rediss://");
    assertKnownFields(`use ${WHAT}`, "tls.", options.tls, TLS_FIELDS);
  }
  const files = Object.entries(address.files).map(([name, path]) => [name, readPem(name, path)]);
  const { rejectUnauthorized = address.rejectUnauthorized, ...given } = options.tls ?? {};
  if (typeof rejectUnauthorized !== "boolean")
    throw refusal("tls.rejectUnauthorized is neither true nor false");
  const tls: RedisTls = {
    ...Object.fromEntries(files),
    ...given,
    ...(!rejectUnauthorized && { rejectUnauthorized }),
  };
  for (const name of ["ca", "cert", "key"] as const) {
    if (tls[name] === undefined || String(tls[name]).includes("-----BEGIN ")) continue;
    throw refusal(`${name} is not in PEM format; expected a text with -----BEGIN`);
  }
  return { ...address, tls };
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
    throw refusal(`the file in the URL's parameter ${name} cannot be read (${code ?? kind})`);
  }
}
