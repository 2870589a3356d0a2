/**
 * A handler's result, as a queue with `keepDone` stores it.
 *
 * @module
 */

import { InvalidOptionError } from "../errors.ts";
import { isRecord } from "../util/validate.ts";
import type { Job } from "./job.ts";
import { boundedJson, whyNotJson } from "./json.ts";
import { isSealed, lossesOf } from "./json_losses.ts";
import { tooLong } from "./json_refusals.ts";
import { TooLongError } from "./json_size.ts";
import { hasRegisteredClasses, registeredNameOf } from "./value_classes.ts";
import { decodeValue, type ValueUse } from "./values.ts";

/** The longest result that is kept, in characters of JSON. */
export const MAX_RESULT_LENGTH = 250_000;

/** A result that cannot be kept is stored as an object with only this field, which holds the reason. */
const LOST = "eddy:lost";

/** Classes that JSON writes as `{}`, whatever they hold. */
const OPAQUE = /^\[object (Map|Set|RegExp|Promise|ArrayBuffer|Blob|File|Response|ReadableStream)\]$/;

/** Returns a handler's result as JSON. If it cannot be kept, logs and returns the reason instead. */
export function writeResult(job: Pick<Job, "log">, value: unknown): string | undefined {
  const { json, why: fault, length } = keepableJson(value, MAX_RESULT_LENGTH);
  const { bytes, other = bytes ?? sealedClassIn(value, json) } = lossesOf(value, json ?? "");
  if (other !== undefined)
    job.log.warn(
      `The handler's result has an instance of ${other}, which becomes a plain object. Return plain data`,
    );
  if (fault === undefined && length === undefined) return json;
  const why = fault
    ? `${fault}. Return plain data`
    : `has at least ${length} characters, and ${MAX_RESULT_LENGTH} can be kept. Store the data elsewhere and return a reference to it`;
  const reason = `The handler's result ${why}`;
  job.log.warn(reason);
  return lostResult(reason);
}

/** Returns the JSON that stands for a result that cannot be kept. */
export function lostResult(reason: string): string {
  return JSON.stringify({ [LOST]: reason });
}

/**
 * Returns a value as JSON, or why JSON would lose it. For one that is too long, returns its least `length`.
 */
function keepableJson(
  value: unknown,
  maxLength: number,
): { readonly json?: string | undefined; readonly why?: string; readonly length?: number } {
  try {
    const json = boundedJson(value, { maxLength });
    const opaque = json?.includes("{}") || hasRegisteredClasses() ? opaqueClassIn(value) : undefined;
    return opaque === undefined
      ? { json }
      : { why: `cannot be written as JSON: it has an instance of ${opaque}` };
  } catch (error) {
    if (error instanceof TooLongError) return { length: error.length };
    return { why: `cannot be written as JSON: ${whyNotJson(error)}` };
  }
}

/** Returns a stored result, or why it was not kept. */
export function readResult(
  json: string,
  use?: ValueUse,
): { readonly result?: unknown; readonly resultLost?: string } {
  const result = decodeValue(json, use);
  const resultLost = json.startsWith(`{"${LOST}":`) && (result as Record<string, unknown>)[LOST];
  return typeof resultLost === "string" ? { resultLost } : { result };
}

/** Returns the name of a class whose instance has methods or getters, but no field that JSON sees. */
function sealedClassIn(value: unknown, json: string | undefined): string | undefined {
  if (!json?.includes("{}")) return undefined;
  let found: string | undefined;
  JSON.stringify(value, (_, part: unknown) => {
    if (isRecord(part) && isSealed(part)) found ??= part.constructor.name;
    return part;
  });
  return found;
}

function opaqueClassIn(value: unknown): string | undefined {
  let found: string | undefined;
  JSON.stringify(value, function (this: Record<string, unknown>, key: string, part: unknown) {
    // `part` is what `toJSON` has returned.
    const given = this[key];
    if (typeof given === "object" && given !== null) found ??= registeredNameOf(given);
    if (typeof part !== "object" || part === null) return part;
    found ??= OPAQUE.exec(Object.prototype.toString.call(part))?.[1];
    return part;
  });
  return found;
}

/** @param what begins the message of the error for a value that JSON cannot hold. */
export function plainJson(value: unknown, what: string, maxLength: number): string {
  const { json, why = "cannot be written as JSON", length } = keepableJson(value, maxLength);
  if (length !== undefined) throw tooLong(`${what}: its value`, length, maxLength);
  if (json === undefined) throw new InvalidOptionError(`${what}: its value ${why}. Send plain data`);
  const { bytes } = lossesOf(value, json);
  if (bytes !== undefined)
    throw new InvalidOptionError(`${what}: its value has an instance of ${bytes}. Send bytes as base64`);
  return json;
}
