/**
 * Reads the flags that choose runs.
 *
 * @module
 */

import type { RunFilter } from "../../../src/job/list/types.ts";
import { STATUSES } from "../../../src/job/status.ts";
import { parseDuration } from "../../../src/util/parse_duration.ts";
import { FILTER } from "../../../src/workflow/list/list.ts";
import { checkFlag, type Flags, type FlagValues, UsageError } from "../input/flags.ts";
import { shortened } from "../output/printable.ts";

export const FILTER_FLAGS = {
  state: { kind: "choice", of: STATUSES, alsoTakes: ["held", "dead"], help: "only runs in this state" },
  tag: { kind: "text", value: "TAG", help: "only runs with this tag" },
  key: { kind: "text", value: "KEY", help: "only runs with this key" },
  step: {
    kind: "text",
    value: "NAME",
    help: "only runs that have failed in, are blocked at or retry this call, or with --state wait at it",
  },
  error: {
    kind: "text",
    value: "TEXT",
    help: "only runs with this error, as the list or --failures shows it",
  },
  "not-undone": { kind: "switch", help: "only runs that have ended with work that was not undone" },
  since: { kind: "text", value: "WHEN", help: "only runs enqueued or restarted at this time or later" },
  until: { kind: "text", value: "WHEN", help: "only runs enqueued or restarted before this time" },
} as const satisfies Flags;

/** @throws {UsageError} if a value is malformed. */
export function readFilter(flags: FlagValues<typeof FILTER_FLAGS>, now: number): RunFilter {
  const [tag, key, step, error] = (["tag", "key", "step", "error"] as const).map((name) =>
    checkFlag(name, FILTER[name], flags[name]),
  );
  const [since, until] = [readTime("since", flags.since, now), readTime("until", flags.until, now)];
  if (since !== undefined && until !== undefined && since >= until)
    throw new UsageError("--since must be earlier than --until");
  const notUndone = flags["not-undone"] || undefined;
  const state = checkFlag("state", FILTER.state, flags.state);
  return { state, tag, key, step, error, notUndone, since, until };
}

/** True if a time is a duration ago, so that it means another time whenever it is read. */
export function isRelative(time: string): boolean {
  return Number.isFinite(parseDuration(time));
}

/** A day, or a time with its zone. Without a zone it could mean UTC or local time. */
const ISO_TIME = /^(\d{4}-\d\d-\d\d)(T\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d))?$/;

function readTime(name: string, text: string | undefined, now: number): number | undefined {
  if (text === undefined) return undefined;
  // A shorter number is probably in seconds. Read as a time in 1970, it would match all runs or none.
  if (/^\d{12,15}$/.test(text)) return Number(text);
  if (isRelative(text)) return Math.max(0, Math.floor(now - parseDuration(text)));
  const day = ISO_TIME.exec(text)?.[1];
  const time = Date.parse(text);
  // JavaScript reads February 30 as a day in March.
  if (day !== undefined && !Number.isNaN(time) && new Date(day).toJSON()?.startsWith(day))
    return Math.max(0, time);
  throw new UsageError(
    `Invalid --${name} "${shortened(text)}": expected a duration ago such as 2h, a day, ` +
      "a time with its zone such as 2026-12-17T09:00Z, or Unix milliseconds",
  );
}
