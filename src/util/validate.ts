/**
 * Checks options and other input with valibot. All errors are worded in one way:
 *
 * - `Invalid concurrency "4" for queue emails: expected a whole number from 1 to 100000`
 * - `Missing broker for the HTTP app: expected a broker, such as new RedisBroker({ url, token })`
 * - `Unknown option "retries" for queue emails. Did you mean "maxAttempts"?`
 *
 * The message of each schema is what stands after "expected".
 *
 * @module
 */
import * as v from "valibot";
import type { Broker } from "../broker.ts";
import { InvalidOptionError } from "../errors.ts";
import type { Platform } from "../platform.ts";

/** The longest time that a timer can be set to on every platform, in milliseconds. */
export const LONGEST_TIMER_MS = 2_147_483_647;

/** Returns a value as a message may show it. */
export type Show = (name: string, value: unknown) => string;

/**
 * Returns options as the schema makes them, with their defaults.
 *
 * @param purpose follows the option's name in a message: `for queue emails`.
 * @param show can keep values out of messages, as those of a stranger's request.
 * @throws {InvalidOptionError} when they do not fit.
 */
export function validate<S extends v.GenericSchema>(
  schema: S,
  input: unknown,
  purpose = "",
  show: Show = shown,
): v.InferOutput<S> {
  const result = v.safeParse(schema, input);
  if (result.success) return result.output;
  throw errorOf(result.issues, "", purpose, show);
}

/** Like {@linkcode validate}, for a single value with this name. */
export function validateValue<S extends v.GenericSchema>(
  name: string,
  schema: S,
  value: unknown,
  purpose = "",
): v.InferOutput<S> {
  const result = v.safeParse(schema, value);
  if (result.success) return result.output;
  throw errorOf(result.issues, name, purpose, shown);
}

function errorOf(
  issues: readonly [v.BaseIssue<unknown>, ...v.BaseIssue<unknown>[]],
  root: string,
  purpose: string,
  show: Show,
): InvalidOptionError {
  // A misspelt option comes first: it explains why another one is missing.
  const issue = issues.find(({ expected }) => expected === "never") ?? issues[0];
  const keys = (issue.path ?? []).map(({ key }) => (isPlain(String(key)) ? String(key) : "…"));
  const name = [root, ...keys].filter((part) => part !== "").join(".") || "options";
  return issue.expected === "never"
    ? unknownOption(name, purpose, issue.message)
    : invalid(name, issue.input, purpose, `expected ${issue.message}`, show);
}

function unknownOption(name: string, purpose: string, hint: string): InvalidOptionError {
  return new InvalidOptionError(`${words("Unknown option", `"${name}"`, purpose)}. ${hint}`);
}

/** Returns the error for a value that cannot be used. `why` also says what to do. */
export function invalid(
  name: string,
  value: unknown,
  purpose: string,
  why: string,
  show: Show = shown,
): InvalidOptionError {
  const is = value === undefined ? words("Missing", name) : words("Invalid", name, show(name, value));
  return new InvalidOptionError(`${words(is, purpose)}: ${why}`);
}

function words(...all: string[]): string {
  return all.filter((word) => word !== "").join(" ");
}

type Fields<Entries extends v.ObjectEntries> = v.InferInput<v.StrictObjectSchema<Entries, undefined>>;

/**
 * A schema for an object that has only these fields. Misspelt options would otherwise be ignored.
 *
 * @param otherForm ends the message for a value that is no object.
 */
export function options<const Entries extends v.ObjectEntries>(
  entries: Entries,
  otherForm = "",
): v.GenericSchema<Fields<Entries>, v.InferOutput<v.StrictObjectSchema<Entries, undefined>>> {
  const names = Object.keys(entries);
  const fields = v.strictObject(entries, ({ expected, input, path }) => {
    if (expected === "never") return didYouMean(String(input), names);
    const key = path?.[0]?.key;
    if (key === undefined) return "an object";
    return String((entries[String(key)] as { message?: unknown }).message ?? "a value, such as null");
  });
  return v.pipe(v.custom<Fields<Entries>>(isRecord, anObjectOf(names) + otherForm), fields);
}

function anObjectOf(fields: readonly string[]): string {
  return `an object of ${fields.join(", ")}`;
}

/** A schema for a whole number in a range. */
export function whole(from: number, to = Number.MAX_SAFE_INTEGER, what = "a whole number") {
  const range = to === Number.MAX_SAFE_INTEGER ? `, ${from} or more` : ` from ${from} to ${to}`;
  const message = `${what}${range}`;
  return v.pipe(
    v.number(message),
    v.safeInteger(message),
    v.minValue(from, message),
    v.maxValue(to, message),
  );
}

/** A schema for a whole number that is given as a text, such as a command's argument. Returns the number. */
export function wholeText(from: number, to = Number.MAX_SAFE_INTEGER, what = "a whole number") {
  const number = whole(from, to, what);
  return v.pipe(
    v.custom<string>(
      (text) => typeof text === "string" && /^\d{1,16}$/.test(text) && v.is(number, Number(text)),
      number.message as string,
    ),
    v.transform(Number),
    // Says in the description of the HTTP API which numbers are allowed.
    number,
  );
}

/** A schema for whole milliseconds that a timer can be set to. */
export function milliseconds(from: number) {
  return whole(from, LONGEST_TIMER_MS, "whole milliseconds");
}

/** A schema for `true` or `false`. */
export const flag = v.boolean("true or false");

/** A schema for one of some words. */
export function oneOf<const Words extends readonly string[]>(words: Words) {
  return v.picklist(words, `one of ${words.map((word) => `"${word}"`).join(", ")}`);
}

/** A schema for a function. */
export function callable<F extends (...args: never[]) => unknown>() {
  return v.custom<F>((value) => typeof value === "function", "a function");
}

/** A schema for an object with such a method. */
export function having<T>(method: keyof T & string, expected: string) {
  return v.custom<T>(
    (value) => typeof (value as Record<string, unknown> | null | undefined)?.[method] === "function",
    expected,
  );
}

/** Schemas for what a worker, a drain and the HTTP app run on. */
export const PORTS = {
  broker: having<Broker>("queue", "a broker, such as new RedisBroker({ url, token })"),
  platform: having<Platform>("setTimer", "a platform, such as bunPlatform()"),
};

/** A schema for a worker's definition. */
export const DEFINITION = v.custom<object>((value) => {
  const { kind, queues } = (value ?? {}) as { kind?: unknown; queues?: unknown };
  return kind === "eddy-worker" && Array.isArray(queues);
}, "what jobs.worker() returns");

/** A schema for an abort signal. */
export const SIGNAL = having<AbortSignal>("addEventListener", "the signal of an AbortController");

/** Names that users of other queues may expect, and ours. */
const ELSEWHERE: Readonly<Record<string, string>> = {
  retries: "maxAttempts",
  attempts: "maxAttempts",
  visibilityTimeout: "lease",
  maxMs: "maxTime",
  jobId: "id",
  renew: "timeout",
  worker: "queues",
  run: "worker",
  start: "worker",
  list: "stats",
  retry: "redrive",
  "--port": "--http",
};

/** Returns the sentence that helps after an unknown name. */
export function didYouMean(name: string, known: readonly string[]): string {
  // The name of a duration has no unit.
  const meant = nearest(name, known) ?? nearest(name.replace(/Ms$|-ms$/, ""), known);
  if (meant !== undefined) return `Did you mean "${meant}"?`;
  const longer = startingWith(name, known);
  return `Use one of ${(longer.length > 0 ? longer : known).join(", ")}`;
}

/** Returns the known name that a misspelt or shortened one probably stands for. */
export function nearest(name: string, known: readonly string[]): string | undefined {
  const elsewhere = Object.hasOwn(ELSEWHERE, name) ? ELSEWHERE[name] : undefined;
  if (elsewhere !== undefined && known.includes(elsewhere)) return elsewhere;
  const given = name.slice(0, 40).toLowerCase();
  const [near] = known
    .map((one) => [one, distance(given, one.toLowerCase())] as const)
    .sort(([, a], [, b]) => a - b);
  if (near !== undefined && near[1] <= 2 && near[1] <= name.length / 2) return near[0];
  const [longer, ...others] = startingWith(name, known);
  return others.length === 0 ? longer : undefined;
}

/** Returns the known names that start with this one. None if it has fewer than three letters. */
function startingWith(name: string, known: readonly string[]): readonly string[] {
  return /\w{3}/.test(name) ? known.filter((one) => one.toLowerCase().startsWith(name.toLowerCase())) : [];
}

/**
 * Returns how many letters have to be added, removed, replaced or swapped with the next one to make one text
 * of the other.
 */
function distance(a: string, b: string): number {
  let last: number[] = [];
  let row = Array.from({ length: b.length + 1 }, (_, i) => i);
  for (let i = 0; i < a.length; i += 1) {
    const next = [i + 1];
    for (let j = 0; j < b.length; j += 1) {
      const isSwapped = i > 0 && j > 0 && a[i] === b[j - 1] && a[i - 1] === b[j];
      next.push(
        Math.min(
          row[j]! + (a[i] === b[j] ? 0 : 1),
          row[j + 1]! + 1,
          next[j]! + 1,
          isSwapped ? last[j - 1]! + 1 : Infinity,
        ),
      );
    }
    last = row;
    row = next;
  }
  return row[b.length]!;
}

/** Options whose values are never shown. */
const SECRET = /token|password|secret|seed|credential|url|header|body/i;

/** Returns a value as a message may show it: short and printable, else what kind of value it is. */
function shown(name: string, value: unknown): string {
  if (value === null) return "null";
  if (SECRET.test(name)) return `(${kindOf(value)})`;
  if (typeof value === "number" || typeof value === "boolean") return String(value);
  if (typeof value !== "string") return `(${kindOf(value)})`;
  return /^[\x20-\x7e]{0,40}$/.test(value) ? JSON.stringify(value) : `(${value.length} characters)`;
}

/** An index, or words as an option or a header is named. */
const PLAIN = /^(?:\d{1,9}|[A-Za-z_$][\w$]{0,39}(?:-[A-Za-z]{1,20}){0,3})$/;

/** True for a text that looks like a name. Anything else could be somebody's data, and is not shown. */
export function isPlain(name: string): boolean {
  return PLAIN.test(name);
}

/**
 * True for an object with named fields. The entries of a list, a `Map` or `Headers` are elsewhere, and would
 * be ignored.
 */
export function isRecord(value: unknown): value is object {
  return typeof value === "object" && value !== null && !(Symbol.iterator in value);
}

/** Returns what kind of value this is, for messages: `null`, `an array`, `a number`. */
export function kindOf(value: unknown): string {
  if (value === null || value === undefined) return `${value}`;
  if (Array.isArray(value)) return "an array";
  if (typeof value !== "object") return `a ${typeof value}`;
  const name = Symbol.iterator in value ? value.constructor?.name : undefined;
  return name !== undefined && /^[A-Za-z]{1,40}$/.test(name) ? `a ${name}` : "an object";
}

/**
 * Checks the names of options, but not their values.
 *
 * @param what is what cannot be done: "use SQLite".
 * @throws {InvalidOptionError} unless these options have known names only.
 */
export function assertKnownFields(what: string, value: unknown, known: ReadonlySet<string>): void {
  const names = [...known];
  if (!isRecord(value)) throw invalid("options", value, `to ${what}`, `expected ${anObjectOf(names)}`);
  const unknown = Object.keys(value).find((name) => !known.has(name));
  if (unknown === undefined) return;
  const name = isPlain(unknown) ? unknown : "…";
  throw unknownOption(name, `to ${what}`, didYouMean(unknown, names));
}
