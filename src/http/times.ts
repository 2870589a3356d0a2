/**
 * The HTTP API takes each time under two names: as a duration like the library, or in milliseconds.
 *
 * @module
 */

import * as v from "valibot";
import type { DurationSchema } from "../util/duration.ts";
import { parseDuration } from "../util/parse_duration.ts";
import { isRecord, options } from "../util/validate.ts";

/** The name in milliseconds of each duration. The description of the API lists these. */
export const MILLISECOND_NAMES: ReadonlyMap<string, string> = new Map([
  ["delay", "delayMs"],
  ["maxDelay", "maxDelayMs"],
  ["expires", "expiresMs"],
  ["for", "forMs"],
  ["keep", "keepMs"],
  ["per", "perMs"],
  ["timeout", "timeoutMs"],
  ["maxTime", "maxMs"],
  ["maxWait", "maxWaitMs"],
  ["eddy-delay", "eddy-delay-ms"],
  ["eddy-max-delay", "eddy-max-delay-ms"],
  ["eddy-expires", "eddy-expires-ms"],
]);

/** Like `options`, for JSON. It takes `forMs: 5000` in place of `for: "5s"`, and returns `for: 5000`. */
export const timedOptions: typeof options = (entries) => withMilliseconds(entries, (value) => value);

/** Like {@linkcode timedOptions}, for parameters and headers, whose numbers are texts. */
export const timedTextOptions: typeof options = (entries) =>
  withMilliseconds(entries, (text) => (/^-?\d{1,16}$/.test(String(text)) ? Number(text) : text));

function withMilliseconds<const Entries extends v.ObjectEntries>(
  entries: Entries,
  toNumber: (value: unknown) => unknown,
): ReturnType<typeof options<Entries>> {
  const times = [...MILLISECOND_NAMES].filter(([name]) => name in entries);
  const rename = v.rawTransform<unknown, unknown>(({ dataset: { value: given }, addIssue }) => {
    if (!isRecord(given)) return given;
    const fields: Record<string, unknown> = { ...given };
    for (const [name, key] of times) {
      if (!(key in fields)) continue;
      const entry = entries[name] as DurationSchema & { readonly wrapped?: DurationSchema };
      const value = toNumber(fields[key]);
      const refuse = (message: string): void =>
        addIssue({ message, path: [{ type: "object", origin: "value", input: fields, key, value }] });
      if (name in fields) refuse(`${name} or ${key}, not both`);
      else if (typeof value === "string" && parseDuration(value) >= 0)
        refuse(`milliseconds. For a duration, use ${name}`);
      else if (!Number.isInteger(value) || !v.is(entry, value))
        refuse(String((entry.wrapped ?? entry).message));
      fields[name] = value;
      delete fields[key];
    }
    return fields;
  });
  return v.pipe(v.any(), rename, options(entries) as v.GenericSchema) as ReturnType<typeof options<Entries>>;
}
