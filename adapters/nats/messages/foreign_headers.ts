/**
 * Makes the headers of other programs fit a job. An encoded header is a valid one, so the copy for a retry or a
 * dead letter is not encoded again.
 *
 * @module
 */

import { isHeaderName, isHeaderValue } from "../../../src/broker.ts";
import { toHex } from "../../kit/core.ts";

/** Encoding can triple a header. Within this size, a copy stays below the server's 64 kB for headers. */
const MAX_ENCODED_BYTES = 32_000;

export type ForeignHeader = readonly [name: string, values: readonly string[]];

/** Percent-encodes `%` and all but printable ASCII. `decodeURIComponent` returns the text. */
export function percentEncoded(text: string): string {
  return text.replace(/%|[^ -~]+/g, encodeURIComponent);
}

/** Adds headers to a job's. Returns the names of those that are too long, or that have further values. */
export function addForeign(headers: Record<string, string>, foreign: readonly ForeignHeader[]): string[] {
  const omitted: string[] = [];
  let bytes = JSON.stringify(headers).length;
  for (const [given, [first = "", ...others]] of foreign) {
    const name = encodedName(given);
    const value = isHeaderValue(first) ? first : percentEncoded(first);
    const size = name.length + value.length + 4;
    const hasGrown = name.length + value.length > given.length + first.length;
    const fits =
      isHeaderName(name) && isHeaderValue(value) && !(hasGrown && bytes + size > MAX_ENCODED_BYTES);
    const isAdded = fits && !Object.hasOwn(headers, name);
    if (isAdded) {
      headers[name] = value;
      bytes += size;
    }
    if (!isAdded || others.length > 0) omitted.push(name.slice(0, 100));
  }
  return omitted;
}

/** A name cannot have `%`, so `_` stands for it: `X.Größe` becomes `x_2egr_c3_b6_c3_9fe`. */
function encodedName(name: string): string {
  const escaped = (text: string): string => `_${toHex(new TextEncoder().encode(text), "_")}`;
  return name
    .toLowerCase()
    .replace(/[^\w-]+/g, escaped)
    .replace(/^[_-]/, "x$&");
}

export function omittedWarning(queue: string, name: string): string {
  return `Jobs of the queue ${queue} lack the header ${name}, or a value of it. A job has one value for each name. After encoding, a value may have 4,000 characters, and an id 200. Put larger data into the body`;
}
