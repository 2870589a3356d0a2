/**
 * The ids, queue names and headers that every broker accepts. Part of the contract in `broker.ts`.
 *
 * @module
 */
import { fromBase64, toBase64 } from "./util/base64.ts";

/** See {@linkcode isJobId}. */
export const JOB_ID = /^[!-{}~]{1,200}$/;

/**
 * True if a text can be the id of a job, a lease or a request: 1 to 200 printable ASCII characters, without
 * space and `|`. Adapters may use `|` to separate fields.
 */
export function isJobId(id: string): boolean {
  // Callers without types may have forgotten it, and a pattern fits the word "undefined".
  return typeof id === "string" && JOB_ID.test(id);
}

/** Begins a stored id whose rest is the user's id, as UTF-8 in base64. That leaves room for 144 bytes. */
const ENCODED = "~eddy64~";

/** Control characters would break lines in logs, and UTF-8 cannot hold half a surrogate pair. */
const TEXT = /^[^\p{Cc}\p{Cs}]{1,200}$/u;

/**
 * Returns a user's id or key as brokers store it. Different ids give different results. An id that brokers
 * accept stays as it is, unless it is exactly the encoding of another one.
 *
 * Never throws. For a text that cannot be an id, the result fails {@linkcode isJobId}.
 */
export function storedId(text: string): string {
  const stays = isJobId(text) ? shownId(text) === text : typeof text !== "string" || !TEXT.test(text);
  return stays ? text : ENCODED + toBase64(new TextEncoder().encode(text));
}

/** Returns a stored id or key as the user gave it. The reverse of {@linkcode storedId}. */
export function shownId(stored: string): string {
  if (!stored.startsWith(ENCODED)) return stored;
  try {
    const bytes = fromBase64(stored.slice(ENCODED.length));
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
    return storedId(text) === stored ? text : stored;
  } catch {
    // The id only begins like an encoded one.
    return stored;
  }
}

/** See {@linkcode isQueueName}. */
export const QUEUE_NAME = /^[A-Za-z0-9_-]{1,100}$/;

/**
 * True if a text can be the name of a queue: 1 to 100 characters of `A-Z a-z 0-9 _ -`. Such a name needs no
 * escaping in a key, a URL or a file name.
 */
export function isQueueName(name: string): boolean {
  return typeof name === "string" && QUEUE_NAME.test(name);
}

const HEADER_NAME = /^[a-z0-9][a-z0-9_-]{0,99}$/;
const HEADER_VALUE = /^[\t\x20-\x7e]{0,4000}$/;

/** True if a text can name a header: 1 to 100 lower-case letters, digits, `_` and `-`. */
export function isHeaderName(name: string): boolean {
  return HEADER_NAME.test(name);
}

/** True if a text can be a header's value: up to 4,000 printable ASCII characters and tabs. */
export function isHeaderValue(value: string): boolean {
  return HEADER_VALUE.test(value);
}
