/**
 * Options that are durations.
 *
 * @module
 */
import { InvalidOptionError } from "../errors.ts";
import { expectedDuration, parseDuration } from "./parse_duration.ts";
import { GIVEN_DURATIONS, type GivenOption, invalid, isRecord, type Show } from "./validate.ts";

/** A length of time: milliseconds, or a text such as `"90s"`, `"1h30m"`, `"3 days"` or `"1.5h"`. */
export type Duration = number | string;

/**
 * Returns a duration in whole milliseconds, 0 or more.
 *
 * @param purpose follows the option's name in a message: `for queue emails`.
 * @throws {InvalidOptionError} when the value is not a duration.
 */
export function durationMs(name: string, value: Duration, purpose: string, show?: Show): number {
  const ms = typeof value === "string" ? parseDuration(value) : value;
  if (typeof ms === "number" && ms >= 0 && ms <= Number.MAX_SAFE_INTEGER) return Math.round(ms);
  throw invalid(name, value, purpose, `expected ${expectedDuration(value)}`, show);
}

/** `dueAt - Date.now()` is negative once that time has passed. Like a past `Date`, such a delay means now. */
export function withoutPastDelay<Options extends { readonly delay?: unknown; readonly delayMs?: unknown }>(
  options: Options,
): Options {
  const name = options.delay === undefined ? "delayMs" : "delay";
  const ms = options[name];
  return Number.isFinite(ms) && (ms as number) < 0 ? { ...options, [name]: 0 } : options;
}

/** The option in milliseconds that each duration stands for: `{ delay: "delayMs" }`. It can be nested. */
export interface DurationNames {
  readonly [name: string]: string | DurationNames;
}

/**
 * Returns options with each duration replaced by its option in milliseconds, for their schema to check. Its
 * errors still show the durations, unless the returned options are copied first.
 *
 * @throws {InvalidOptionError} when a duration cannot be read, or a time is given in both ways.
 */
export function inMilliseconds<Options>(
  given: Options,
  names: DurationNames,
  purpose: string,
  show?: Show,
  path: string = "",
): Options {
  if (!isRecord(given)) return given;
  let options = given as Record<string, unknown>;
  let replaced: Record<string, GivenOption> | undefined;
  for (const name in names) {
    const target = names[name] as string | DurationNames;
    const text = typeof target === "string" && options[target];
    if (typeof text === "string" && parseDuration(text) >= 0) {
      const why = `expected milliseconds. For a duration, use ${path}${name}`;
      throw invalid(path + target, text, purpose, why, show);
    }
    if (target === "delayMs") options = withoutPastDelay(options);
    if (!(name in options)) continue;
    const { [name]: value, ...others } = options;
    if (typeof target !== "string") {
      const inner = inMilliseconds(value, target, purpose, show, `${path}${name}.`);
      if (inner !== value) options = { ...others, [name]: inner };
    } else if (value === undefined) {
      options = others;
    } else if (others[target] === undefined) {
      options = { ...others, [target]: durationMs(path + name, value as Duration, purpose, show) };
      replaced = { ...replaced, [target]: [name, value] };
    } else {
      throw new InvalidOptionError(
        `Use ${path}${name} or ${path}${target}${purpose && ` ${purpose}`}, not both`,
      );
    }
  }
  if (replaced) GIVEN_DURATIONS.set(options, replaced);
  return options as Options;
}
