/**
 * Explains the failures that only a direct connection meets. No message repeats a text of the server.
 *
 * @module
 */
import { BrokerError } from "../../kit/core.ts";
import { connectionFailure, errorReply, RequestFailure } from "../connection/errors.ts";

/** A request failed for a reason that a failover, or the end of a slot's move, may remove. */
export class Unavailable extends BrokerError {}

/** A failure that reaches the caller as {@linkcode Unavailable}, unless it is a refusal. */
export class Outage extends RequestFailure {
  override during(verb: string, origin: string): BrokerError {
    const error = super.during(verb, origin);
    if (this.outcome === "refused") return error;
    return new Unavailable("redis", verb, error.message, { unchanged: error.unchanged });
  }
}

const IS_CLUSTER =
  "is a node of a Redis Cluster; begin the URL with redis+cluster://, or rediss+cluster:// for TLS";

/** Error replies that a retry cannot fix, and what to say about the server. */
const REFUSALS: readonly (readonly [RegExp, string])[] = [
  [/^(?:WRONGPASS|ERR invalid password)/, "refuses the user or the password; correct them in the URL"],
  [/^NOAUTH/, "asks for a password; put it into the URL, as in redis://:PASSWORD@HOST"],
  [/^ERR AUTH .* without any password/, "has no password; remove the one in the URL"],
  [/^ERR DB index is out of range/, "has no database with the number in the URL; use a lower one"],
  [/^DENIED/, "is in protected mode; give it a password, and put that into the URL"],
  [/^(?:MOVED |ASK |CLUSTERDOWN Hash slot not served|ERR SELECT is not allowed in cluster mode)/, IS_CLUSTER],
  [
    /^ERR unknown command .(?:eval|select|scan)/i,
    "runs no scripts; if it is a Sentinel, write redis+sentinel://HOST:PORT?name=PRIMARY",
  ],
  [
    /^ERR (?:unknown command .cluster|This instance has cluster support disabled)/i,
    "is no node of a cluster; begin the URL with redis://, or redis+sentinel:// for a Sentinel",
  ],
  [/^ERR unknown command .sentinel/i, "is no Sentinel; name the sentinels, or begin the URL with redis://"],
];

/** Error replies of a node that has changed nothing, because it is not the primary or not ready. */
const NOT_PRIMARY = /^(?:MOVED|CLUSTERDOWN|LOADING|NOREPLICAS)(?= )|\b(?:READONLY|MASTERDOWN)(?= )/;

/** Returns the failure for an error reply that a cluster or sentinels can overcome, if it is one. */
export function passingFailure(text: string): Outage | undefined {
  if (/^(?:ASK|TRYAGAIN) /.test(text)) {
    const why =
      "is still moving the slot of these keys; if that move was cut short, run redis-cli --cluster fix";
    return new Outage(why, "unchanged");
  }
  const code = NOT_PRIMARY.exec(text)?.[0];
  return code === undefined ? undefined : new Outage(`does not serve these keys now (${code})`, "unchanged");
}

/** True if the primary has to be looked up again after this error reply. */
export function isNotPrimary(text: string): boolean {
  return NOT_PRIMARY.test(text);
}

/** Returns the failure for an error reply of Redis. */
export function replyFailure(verb: string, text: string): RequestFailure {
  if (text.startsWith("ERR max number of clients")) {
    return new RequestFailure(
      "has no free connection; close other clients, or raise maxclients",
      "unchanged",
    );
  }
  const why = REFUSALS.find(([pattern]) => pattern.test(text))?.[1];
  return why === undefined ? errorReply(verb, text, "user") : new RequestFailure(why, "refused");
}

/** True if an error reply comes from a replica. Redis 6.2 puts a script's error after a text of its own. */
export function isFromReplica(text: string): boolean {
  return /\b(?:READONLY|MASTERDOWN) /.test(text);
}

/** Returns the failure for an error of the socket. */
export function socketFailure(error: unknown): RequestFailure {
  const code = String((error as { code?: unknown } | null)?.code);
  if (/^ERR_SSL_\w+$/.test(code)) {
    const fix = "check that the port uses TLS, and whether it needs a client certificate";
    return new RequestFailure(`did not complete the TLS handshake (${code}); ${fix}`);
  }
  if (/^\w*(?:CERT|SIGNATURE)\w*$/.test(code)) {
    const fix =
      "check the host's name, and name a private CA with ?ca=FILE in the URL. If your provider offers none, as on Heroku, add ?rejectUnauthorized=false";
    return new RequestFailure(`has a certificate that cannot be trusted (${code}); ${fix}`);
  }
  if (error instanceof Error && error.name === "NotCapable") {
    return new RequestFailure("may not be reached; run Deno with --allow-net", "refused");
  }
  return connectionFailure(error);
}
