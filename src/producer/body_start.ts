/**
 * The start of a body, by which people tell the jobs of a list apart.
 *
 * @module
 */

import type { PeekOptions, RawBody } from "../broker.ts";
import { toBytes } from "../define/body.ts";
import { toHex } from "../util/hex.ts";

/** Whether a reply has whole bodies, none, or the start of each. */
export type ShownBodies = boolean | "start";

const MAX_TEXT_BYTES = 160;
const MAX_BINARY_BYTES = 32;

/** Returns the options for a peek that reads no more than is shown. One more byte tells if a body goes on. */
export function peekedBodies(shown: ShownBodies): PeekOptions {
  return shown === "start" ? { withBodies: true, bodyBytes: MAX_TEXT_BYTES + 1 } : { withBodies: shown };
}

/** Returns the start as text, or in hexadecimal if it is not UTF-8. It ends with `…` if the body goes on. */
export function bodyStart(body: RawBody): string {
  const bytes = toBytes(body.slice(0, MAX_TEXT_BYTES + 1));
  const isCut = bytes.length > MAX_TEXT_BYTES;
  try {
    // As a stream, the decoder keeps back a character that was cut in two.
    const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
    return decoder.decode(bytes.subarray(0, MAX_TEXT_BYTES), { stream: isCut }) + (isCut ? "…" : "");
  } catch {
    const pairs = toHex(bytes.subarray(0, MAX_BINARY_BYTES), " ");
    return `binary: ${pairs}${bytes.length > MAX_BINARY_BYTES ? "…" : ""}`;
  }
}
