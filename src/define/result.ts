/**
 * A handler's result, as a queue with `keepDone` stores it.
 *
 * @module
 */

import type { Job } from "./job.ts";
import { whyNotJson } from "./json.ts";

/** The longest result that is kept, in characters of JSON. */
const MOST_RESULT_LENGTH = 250_000;

/** A result that cannot be kept is stored as an object with only this field, which holds the reason. */
const LOST = "eddy:lost";

/** Classes that JSON writes as `{}`, whatever they hold. */
const OPAQUE = /^\[object (Map|Set|RegExp|Promise|ArrayBuffer|Blob|File|Response|ReadableStream)\]$/;

/** Returns a handler's result as JSON. If it cannot be kept, logs and returns the reason instead. */
export function writeResult(job: Pick<Job, "log">, value: unknown): string | undefined {
  let why: string | undefined;
  try {
    const json = JSON.stringify(value);
    if (json !== undefined && json.length > MOST_RESULT_LENGTH) {
      why = `has ${json.length} characters, and ${MOST_RESULT_LENGTH} can be kept. Store the data elsewhere and return a reference to it`;
    } else {
      const opaque = json?.includes("{}") ? opaqueClassIn(value) : undefined;
      if (opaque === undefined) return json;
      why = `cannot be written as JSON: it has an instance of ${opaque}. Return plain data`;
    }
  } catch (error) {
    why = `cannot be written as JSON: ${whyNotJson(error)}. Return plain data`;
  }
  const reason = `The handler's result ${why}`;
  job.log.warn(reason);
  return JSON.stringify({ [LOST]: reason });
}

/** Returns a stored result, or why it was not kept. */
export function readResult(json: string): { readonly result?: unknown; readonly resultLost?: string } {
  const result = JSON.parse(json);
  return typeof result?.[LOST] === "string" ? { resultLost: result[LOST] } : { result };
}

function opaqueClassIn(value: unknown): string | undefined {
  let found: string | undefined;
  JSON.stringify(value, (_, part: unknown) => {
    if (typeof part === "object") found ??= OPAQUE.exec(Object.prototype.toString.call(part))?.[1];
    return part;
  });
  return found;
}
