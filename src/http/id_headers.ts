/**
 * Reads ids and keys from request headers, which have no agreed encoding outside ASCII.
 *
 * @module
 */

import { InvalidOptionError } from "../errors.ts";
import { toText } from "../internal.ts";

/**
 * Returns the headers with `eddy-id` and `eddy-key` as text. Each may also come percent-encoded, with
 * `-encoded` after its name.
 *
 * @throws {InvalidOptionError} when one cannot be read, or is given in both ways.
 */
export function withDecodedIds(headers: Readonly<Record<string, string>>): Record<string, string> {
  const result = { ...headers };
  for (const name of ["eddy-id", "eddy-key"]) {
    const { [name]: plain, [`${name}-encoded`]: encoded } = headers;
    if (plain !== undefined && encoded !== undefined)
      throw new InvalidOptionError(`Use ${name} or ${name}-encoded, not both`);
    if (plain !== undefined) result[name] = fromHeader(name, plain);
    if (encoded !== undefined) result[name] = fromPercents(name, fromHeader(name, encoded));
    delete result[`${name}-encoded`];
  }
  return result;
}

/** curl sends UTF-8, and `fetch` Latin-1. Most servers make a character of each byte; Workers read UTF-8. */
function fromHeader(name: string, value: string): string {
  const instead = `Send it percent-encoded, as ${name}-encoded`;
  // The server has replaced bytes, so different ids could look the same.
  if (value.includes("\ufffd")) throw new InvalidOptionError(`Invalid ${name}: it is not UTF-8. ${instead}`);
  if (value.includes(", "))
    throw new InvalidOptionError(`Invalid ${name}: with ", " it looks like a repeated header. ${instead}`);
  if (!/[\x80-\xff]/.test(value) || /[\u0100-\uffff]/.test(value)) return value;
  try {
    return toText(Uint8Array.from(value, (char) => char.charCodeAt(0)));
  } catch {
    return value;
  }
}

function fromPercents(name: string, value: string): string {
  try {
    return decodeURIComponent(value);
  } catch {
    throw new InvalidOptionError(`Invalid ${name}-encoded: expected percent-encoded UTF-8`);
  }
}
