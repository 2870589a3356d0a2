/**
 * Reads a `redis://` or `rediss://` URL, also with `+cluster` or `+sentinel` in its scheme.
 *
 * @module
 */
import type { RedisSettings } from "../settings.ts";

export interface RedisNode {
  readonly host: string;
  readonly port: number;
}

/** Its own host and port are those of the first node. */
export interface RedisAddress extends RedisNode {
  /** Scheme, hosts and ports. Safe to show. */
  readonly origin: string;
  /** The kind of the nodes. Undefined for a single Redis. */
  readonly group: "cluster" | "sentinel" | undefined;
  readonly nodes: readonly RedisNode[];
  /** The name under which the sentinels know the primary, and their own login. Empty if there is none. */
  readonly sentinel: { readonly name: string; readonly username: string; readonly password: string };
  readonly prefix: string | undefined;
  /** The IP version, or 0 for both. */
  readonly family: number;
  readonly isTls: boolean;
  /** Empty for the default user. */
  readonly username: string;
  readonly password: string;
  readonly database: number;
  /** The paths of PEM files, by the name of their TLS option. */
  readonly files: Readonly<Record<string, string>>;
  /** False to accept any certificate of the server. */
  readonly rejectUnauthorized: boolean;
  readonly onEvictions: RedisSettings["onEvictions"];
}

const URL_FORM = "Write redis://USER:PASSWORD@HOST:PORT/0, and percent-encode % / ? # in the password";
const TLS_PARAMETERS: readonly string[] = ["ca", "cert", "key", "rejectUnauthorized"];

/** Throws. It gets no part of the URL, because any part may belong to a password. */
type Refuse = (fault: string, fix: string) => never;

/** Removes the parameter `onEvictions` from a URL, and returns its value. */
export function takeOnEvictions(params: URLSearchParams, refuse: Refuse): RedisSettings["onEvictions"] {
  const value = takeParameter(params, "onEvictions");
  if (value === undefined || value === "ignore" || value === "refuse") return value;
  return refuse("unknown value of onEvictions", "Use onEvictions=ignore or onEvictions=refuse");
}

/** Removes a parameter from a URL, and returns its value. */
export function takeParameter(params: URLSearchParams, name: string): string | undefined {
  const value = params.get(name) ?? undefined;
  params.delete(name);
  return value;
}

/** Returns the URL once for each of its hosts. Commas separate those of a cluster, and sentinels. */
export function splitHosts(text: string): string[] {
  const [, start, hosts, end] = /^(\w+\+\w+:\/\/(?:[^/?#]*@)?)([^/?#]*)(.*)/s.exec(text) ?? [];
  return hosts?.split(",").map((host) => start + host + end) ?? [text];
}

/** Returns the scheme, hosts and ports of a well-formed URL. */
export function originOf(text: string): string {
  const urls = splitHosts(text).map((one) => new URL(one));
  return `${urls[0]?.protocol}//${urls.map(({ host }) => host)}`;
}

export function readAddress(text: string, refuse: Refuse): RedisAddress {
  const urls = splitHosts(text).map((one) =>
    URL.canParse(one) ? new URL(one) : refuse("malformed URL", URL_FORM),
  );
  const url = urls[0] as URL;
  const [, secure, group] =
    /^redis(s)?(?:\+(cluster|sentinel))?:$/.exec(url.protocol) ??
    refuse("not a redis:// or rediss:// URL", "Only +cluster or +sentinel may follow redis or rediss");
  const isTls = secure !== undefined;
  if (urls.some(({ hostname }) => hostname === "") || url.hash !== "") refuse("malformed URL", URL_FORM);
  if (!/^\/?\d{0,9}$/.test(url.pathname)) refuse("the URL's path is not a database number", URL_FORM);
  const path = url.pathname.slice(1);
  const onEvictions = takeOnEvictions(url.searchParams, refuse);
  const own = group === "sentinel" ? ["name", "sentinelUsername", "sentinelPassword"] : [];
  const [name = "", username = "", password = ""] = own.map((one) => takeParameter(url.searchParams, one));
  if (group === "sentinel" && name === "") refuse("the primary's name is missing", "Add ?name=mymaster");
  // URLs that were written for ioredis may have `family` and `db`.
  const { family = "0", db = path, prefix, ...tls } = Object.fromEntries(url.searchParams);
  const { rejectUnauthorized = "true", ...files } = tls;
  if (!/^(?:true|false)$/.test(rejectUnauthorized))
    refuse("unknown value of rejectUnauthorized", "Use rejectUnauthorized=false to accept any certificate");
  if (!/^[046]$/.test(family)) refuse("unknown family", "Use family=4, family=6, or family=0 for both");
  if (!/^\d{0,9}$/.test(db)) refuse("db is not a database number", URL_FORM);
  if (path !== "" && db !== path) refuse("the URL names two databases", "Remove the parameter db");
  if (group === "cluster" && Number(db) !== 0) refuse("a cluster has only database 0", "Use ?prefix=NAME");
  for (const name of Object.keys(tls)) {
    if (!TLS_PARAMETERS.includes(name)) {
      const known = ["db", "family", "onEvictions", "prefix", ...own, ...TLS_PARAMETERS].join(", ");
      refuse("unknown parameter in the URL", `Remove it, or use one of ${known}`);
    }
    if (!isTls) refuse(`${name} needs TLS`, "Begin the URL with rediss://");
  }
  const decode = (part: string): string => {
    try {
      return decodeURIComponent(part);
    } catch {
      return refuse("malformed URL", URL_FORM);
    }
  };
  const nodes = urls.map(({ hostname, port }) => ({
    host: hostname.replace(/^\[|\]$/g, ""),
    port: Number(port || (group === "sentinel" ? 26379 : 6379)),
  }));
  return {
    ...(nodes[0] as RedisNode),
    origin: originOf(text),
    group: group as RedisAddress["group"],
    nodes,
    sentinel: { name, username, password },
    prefix,
    family: Number(family),
    isTls,
    username: decode(url.username),
    password: decode(url.password),
    database: Number(db),
    files,
    rejectUnauthorized: rejectUnauthorized === "true",
    onEvictions,
  };
}
