/**
 * Turns a run's calls, events and log lines into the rows of its page. Pure.
 *
 * @module
 */

import type { Span, TimeAxis } from "../../../util/time_axis.ts";
import type { CallDetails, LogLine, RunDetails } from "../../../workflow/journal/details.ts";

export interface CallRow extends Span {
  readonly name: string;
  readonly call: CallDetails;
  /** The attempts of a step. Other calls have none. */
  readonly attempts: readonly Attempt[];
  readonly log: readonly LogLine[];
}

export interface Attempt extends Span {
  readonly state: "done" | "failed" | "running" | "interrupted";
  readonly error?: string | undefined;
}

/** An event, or a log line outside steps. */
export interface NoteRow extends Span {
  readonly name: string;
  readonly call?: undefined;
  readonly level: LogLine["level"] | "event";
}

export type Row = CallRow | NoteRow;

/**
 * Returns the rows in the order of their starts.
 *
 * @param now the end of open calls: the present, or the end of the run.
 */
export function rowsOf({ calls = [], log = [], events = [] }: RunDetails, now: number): Row[] {
  const logs = new Map<string | undefined, LogLine[]>(calls.map(({ name }) => [name, []]));
  const notes = events.map(({ at, type }): NoteRow => ({ from: at, to: at, name: type, level: "event" }));
  for (const line of log) {
    const { at, text, level, step } = line;
    if (!logs.get(step)?.push(line)) notes.push({ from: at, to: at, name: text, level });
  }
  const rows = calls.map((call): CallRow => {
    const { name, at, state, history = [] } = call;
    const last = history.at(-1);
    const to = Math.max(at, call.endedAt ?? (state === "open" ? now : (last?.endedAt ?? last?.at ?? at)));
    const attempts = history.map(({ at, endedAt, error, isInterrupted }): Attempt => {
      const unended = state === "open" ? "running" : "interrupted";
      const ended = isInterrupted ? "interrupted" : error === undefined ? "done" : "failed";
      return {
        from: at,
        to: Math.max(at, endedAt ?? to),
        error,
        state: endedAt === undefined ? unended : ended,
      };
    });
    return { from: at, to, name, call, attempts, log: logs.get(name) ?? [] };
  });
  return [...notes, ...rows].sort((a, b) => a.from - b.from);
}

/** Returns the call that keeps a run from going on, if there is one. */
export function failingCall(
  { status, calls = [] }: RunDetails,
  step: string | undefined,
): CallDetails | undefined {
  if (status === "retrying") return calls.find(({ state, error }) => state === "open" && error);
  if (status !== "failed") return undefined;
  return (
    calls.find(({ name }) => name === step) ??
    calls.find(({ kind, state }) => kind === "undo" && state === "failed")
  );
}

const MAX_TICKS = 6;
/** A label needs this share of the axis. */
const LABEL_SHARE = 0.09;

/** A cut, or a round time. The `ms` of a time count from the start of the axis, or from the last cut. */
interface Mark extends Span {
  readonly ms: number;
  readonly hasRoom: boolean;
}

/** Returns the marks of an axis. Long cuts get room for a label first, then shorter ones, then times. */
export function marksOf({ place, cuts }: TimeAxis, whole: Span): Mark[] {
  const lengths = cuts.map((cut) => ({ ...cut, ms: cut.to - cut.from })).sort((a, b) => b.ms - a.ms);
  const step = roundStep(lengths.reduce((left, { ms }) => left - ms, whole.to - whole.from));
  const times = [whole.from, ...cuts.map(({ to }) => to)].flatMap((start, i) =>
    Array.from({ length: ((cuts[i]?.from ?? whole.to) - start) / step }, (_, n) => {
      const ms = (n + 1) * step;
      return { from: start + ms, to: start + ms, ms };
    }),
  );
  const taken: number[] = [];
  return [...lengths, ...times].map((mark) => {
    const middle = (place(mark.from) + place(mark.to)) / 2;
    const hasRoom = taken.every((other) => Math.abs(other - middle) >= LABEL_SHARE);
    if (hasRoom) taken.push(middle);
    return { ...mark, hasRoom };
  });
}

function roundStep(totalMs: number): number {
  const unit = totalMs > 7_200_000 ? 3_600_000 : totalMs > 120_000 ? 60_000 : 1;
  const power = unit * 10 ** Math.max(0, Math.floor(Math.log10(totalMs / unit / MAX_TICKS)));
  return [1, 2, 5].map((n) => n * power).find((ms) => ms * MAX_TICKS >= totalMs) ?? 10 * power;
}
