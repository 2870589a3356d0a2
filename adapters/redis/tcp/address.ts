/**
 * Reads a `redis://` or `rediss://` URL.
 *
 * @module
 */
import type { RedisSettings } from "../settings.ts";

export interface RedisAddress {
  /** Scheme, host and port. Safe to show. */
  readonly origin: string;
  readonly host: string;
  readonly port: number;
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

export const URL_FORM = "Write redis://USER:PASSWORD@HOST:PORT/0, and percent-encode % / ? # in the password";
const TLS_PARAMETERS: readonly string[] = ["ca", "cert", "key", "rejectUnauthorized"];

/** Throws. It gets no part of the URL, because any part may belong to a password. */
type Refuse = (fault: string, fix: string) => never;

/** Removes the parameter `onEvictions` from a URL, and returns its value. */
export function takeOnEvictions(params: URLSearchParams, refuse: Refuse): RedisSettings["onEvictions"] {
  const value = params.get("onEvictions") ?? undefined;
  params.delete("onEvictions");
  if (value === undefined || value === "ignore" || value === "refuse") return value;
  return refuse("unknown value of onEvictions", "Use onEvictions=ignore or onEvictions=refuse");
}

export function readAddress(text: string, refuse: Refuse): RedisAddress {
  if (!URL.canParse(text)) refuse("malformed URL", URL_FORM);
  const url = new URL(text);
  const isTls = url.protocol === "rediss:";
  if (!isTls && url.protocol !== "redis:") refuse("not a redis:// or rediss:// URL", URL_FORM);
  if (url.hostname === "" || url.hash !== "") refuse("malformed URL", URL_FORM);
  if (!/^\/?\d{0,9}$/.test(url.pathname)) refuse("the URL's path is not a database number", URL_FORM);
  const path = url.pathname.slice(1);
  const onEvictions = takeOnEvictions(url.searchParams, refuse);
  // URLs that were written for ioredis may have `family` and `db`.
  const { family = "0", db = path, ...tls } = Object.fromEntries(url.searchParams);
  const { rejectUnauthorized = "true", ...files } = tls;
  if (!/^(?:true|false)$/.test(rejectUnauthorized))
    refuse("unknown value of rejectUnauthorized", "Use rejectUnauthorized=false to accept any certificate");
  if (!/^[046]$/.test(family)) refuse("unknown family", "Use family=4, family=6, or family=0 for both");
  if (!/^\d{0,9}$/.test(db)) refuse("db is not a database number", URL_FORM);
  if (path !== "" && db !== path) refuse("the URL names two databases", "Remove the parameter db");
  for (const name of Object.keys(tls)) {
    if (!TLS_PARAMETERS.includes(name)) {
      const known = ["db", "family", "onEvictions", ...TLS_PARAMETERS].join(", ");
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
  return {
    origin: `${url.protocol}//${url.host}`,
    host: url.hostname.replace(/^\[|\]$/g, ""),
    port: Number(url.port || 6379),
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
