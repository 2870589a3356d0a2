/**
 * Checks the options of a broker. Build each schema once, in its module: on Workers, every invocation
 * constructs a broker.
 *
 * @module
 */
import * as v from "valibot";
import { kindOf, validate } from "./core.ts";

/**
 * Returns the options with their defaults.
 *
 * @param broker stands in the message: `the Redis broker`.
 * @throws {InvalidOptionError} when an option is unknown or invalid.
 */
export function checkOptions<S extends v.GenericSchema>(
  broker: string,
  schema: S,
  given: unknown,
): v.InferOutput<S> {
  return validate(schema, given, `to use ${broker}`, withoutSecrets);
}

const SECRET = /token|password|seed|credentials|url|key/i;

/** Shows no text, because people pass a URL with its password as `client`, or in place of all options. */
function withoutSecrets(name: string, value: unknown): string {
  if (value === "") return '""';
  const isShown = value === null || (typeof value === "number" && !SECRET.test(name));
  return isShown ? String(value) : `(${kindOf(value)})`;
}

/** A schema for a text that passes a test. */
export function textThat(fits: (text: string) => boolean, expected: string): v.GenericSchema<string> {
  return v.custom<string>((value) => typeof value === "string" && fits(value), expected);
}

/** A schema for a text that matches a pattern. */
export function textLike(pattern: RegExp, expected: string): v.GenericSchema<string> {
  return textThat((text) => pattern.test(text), expected);
}

/** A schema for an option that is taken as it is, or that is checked later. */
export function unchecked<T>(): v.OptionalSchema<v.GenericSchema<T>, undefined> {
  return v.optional(v.custom<T>(() => true));
}

/**
 * A schema for an object with a source for each queue. Its output has no prototype. A queue may be called
 * "constructor", which `v.record` would drop.
 */
export function sourcesByQueue<Source>(
  isObject: (value: unknown) => boolean,
  queue: v.GenericSchema<string>,
  source: v.GenericSchema<unknown, Source>,
): v.GenericSchema<object, Readonly<Record<string, Source>>> {
  return v.pipe(
    v.custom<object>(isObject, "an object with a source for each queue"),
    v.transform((sources) => new Map<string, unknown>(Object.entries(sources))),
    v.map(queue, source),
    v.transform((sources) => Object.setPrototypeOf(Object.fromEntries(sources), null)),
  );
}
