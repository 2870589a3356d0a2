/**
 * The ids, queue names and headers that every broker accepts. Part of the contract in `broker.ts`. Users may
 * give other ids and keys, which {@linkcode storedId} encodes.
 *
 * @module
 */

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

/** Begins a stored id whose rest is escaped. */
const ENCODED = "~eddy~";
/** The code of the character `0`. */
const ZERO = 48;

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
  return stays ? text : ENCODED + escapeId(text);
}

/** Returns a stored id or key as the user gave it. The reverse of {@linkcode storedId}. */
export function shownId(stored: string): string {
  if (!stored.startsWith(ENCODED)) return stored;
  const text = stored.slice(ENCODED.length).replace(/%[\dA-F]{2}|\^[0-o]{3}/g, unescaped);
  // Otherwise the id only begins like an encoded one.
  return storedId(text) === stored ? text : stored;
}

/**
 * Escapes each UTF-16 unit by itself, so that brokers can search for a part of an id. Space, `|`, `%` and `^`
 * are percent-encoded. A unit outside ASCII becomes `^` and three digits of base 64, from `0` to `o`.
 * Percent-encoding would take up to nine of the 200 characters for it.
 */
export function escapeId(text: string): string {
  return text.replace(/[ |%^\u0080-\uffff]/g, (unit) => {
    const code = unit.charCodeAt(0);
    if (code < 128) return encodeURIComponent(unit);
    return `^${String.fromCharCode(...[12, 6, 0].map((shift) => ZERO + ((code >> shift) & 63)))}`;
  });
}

function unescaped([mark, ...digits]: string): string {
  return String.fromCharCode(
    mark === "%"
      ? Number.parseInt(digits.join(""), 16)
      : digits.reduce((code, digit) => code * 64 + digit.charCodeAt(0) - ZERO, 0),
  );
}

/** See {@linkcode isQueueName}. */
export const QUEUE_NAME = /^[A-Za-z0-9_-][A-Za-z0-9_.:-]{0,99}$/;
/** Stands after "expected" in the error for a queue's name. */
export const QUEUE_NAME_HELP = '1 to 100 of A-Z, a-z, 0-9, "_", "-", "." and ":", with no "." or ":" first';

/**
 * True if a text can be the name of a queue. Such a name needs no escaping in a URL or a metric. It begins
 * with no dot, because URLs drop the segments `.` and `..`.
 */
export function isQueueName(name: string): boolean {
  return typeof name === "string" && QUEUE_NAME.test(name);
}

/**
 * True for 1 to 100 characters of `A-Z a-z 0-9 _ -`. Such a name needs no escaping in a key, a URL or a file
 * name. An adapter gets other names only if it has the capability `dottedNames`.
 */
export function isPlainQueueName(name: string): boolean {
  return isQueueName(name) && !/[.:]/.test(name);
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
