/**
 * Prints the journal of a run, with a bar on a time axis for each call.
 *
 * @module
 */

import { measuredDuration } from "../../../src/util/duration_text.ts";
import { type Span, type TimeAxis, timeAxis } from "../../../src/util/time_axis.ts";
import type {
  AttemptDetails,
  CallDetails,
  LogLine,
  RunDetails,
} from "../../../src/workflow/journal/details.ts";
import { shortened, shownMoment } from "./printable.ts";
import { foldedStack } from "./stack_trace.ts";
import { shownJobRef } from "./states.ts";

/** The length of the axis in characters. */
const AXIS_LENGTH = 24;

interface Row {
  readonly at: number;
  /** Unset for a moment, and if the end is not known. */
  readonly to?: number | undefined;
  /** The parts of its time in which a worker was busy with it. */
  readonly work?: readonly Span[];
  readonly text: string;
  /** A call's attempts and log lines. */
  readonly parts?: readonly Row[];
  readonly stack?: string | undefined;
}

/**
 * Returns the lines of a journal, in the order of time. They are not escaped yet.
 *
 * @param shownStack a stack to leave out, because the caller prints it.
 */
export function journalLines(run: RunDetails, now: number, shownStack?: string): string[] {
  const rows = rowsOf(run, now).flatMap((row) => [row, ...(row.parts ?? [])]);
  const axis = timeAxis(
    rows.flatMap(({ work = [] }) => work),
    rows.map(({ at, to = at }) => ({ from: at, to })),
  );
  const cuts = axis.cuts.map((cut) => cellsOf(axis, cut));
  const isCut = Array.from({ length: AXIS_LENGTH }, (_, cell) =>
    cuts.some(([first, end]) => first <= cell && cell < end),
  );
  const lines: string[] = [];
  let lastDay = "";
  for (const row of rows) {
    const [day = "", time = ""] = shownMoment(row.at).split(/[TZ]/);
    if (day !== lastDay) lines.push(`${day} UTC`);
    lastDay = day;
    const took = row.to === undefined ? "" : measuredDuration(Math.max(0, row.to - row.at));
    const left = `${time} ${took.padStart(7)}  ${barOf(row, axis, isCut)}  `;
    lines.push(left + row.text);
    const stack = row.stack === undefined || row.stack === shownStack ? [] : foldedStack(row.stack);
    lines.push(...stack.map((line) => `${" ".repeat(left.length)}  ${line}`));
  }
  return lines;
}

function rowsOf({ calls = [], log = [], events = [] }: RunDetails, now: number): Row[] {
  const ofCall = new Map(calls.map(({ name }) => [name, [] as Row[]]));
  const rows: Row[] = events.map(({ at, type }) => ({ at, text: `run ${type}` }));
  for (const line of log) {
    const own = line.step === undefined ? undefined : ofCall.get(line.step);
    (own ?? rows).push(logRow(line, own === undefined ? "" : "  "));
  }
  return inOrder([...rows, ...calls.map((call) => callRow(call, ofCall.get(call.name) ?? [], now))]);
}

function logRow({ at, level, text }: LogLine, indent: string): Row {
  return { at, text: `${indent}${level}: ${text}` };
}

function callRow(call: CallDetails, log: readonly Row[], now: number): Row {
  const { kind, at, history = [], stack } = call;
  const isOpen = call.state === "open";
  const to = isOpen ? now : (call.endedAt ?? history.at(-1)?.endedAt);
  let number = 0;
  const attempts = history.map((attempt): Row => {
    if (!attempt.isInterrupted) number += 1;
    const runs = isOpen && attempt === history.at(-1) && attempt.endedAt === undefined;
    const end = runs ? now : attempt.endedAt;
    const work = [{ from: attempt.at, to: end ?? attempt.at }];
    return { at: attempt.at, to: end, work, text: `  ${attemptText(attempt, number, runs)}` };
  });
  const isWork = kind === "step" || kind === "undo" || kind === "enqueue";
  const whole = kind === "child" || (isWork && call.until === undefined) ? [{ from: at, to: to ?? at }] : [];
  const work = attempts.length > 0 ? attempts.flatMap(({ work = [] }) => work) : whole;
  // The call's own row says all about a single attempt.
  const parts = inOrder([...(attempts.length > 1 ? attempts : []), ...log]);
  return { at, to, work, text: callText(call), parts, stack };
}

function attemptText({ error, isInterrupted, endedAt }: AttemptDetails, number: number, runs: boolean) {
  if (isInterrupted) return "attempt interrupted";
  if (error !== undefined) return `attempt ${number} failed: ${shortened(error)}`;
  return `attempt ${number} ${runs ? "running" : endedAt === undefined ? "without an end" : "done"}`;
}

/** Returns a text such as `step charge done: {"id":7}`. */
function callText(call: CallDetails): string {
  const { kind, name, child, until, error, isHidden, value } = call;
  const outcome = error?.message ?? (isHidden ? "hidden" : JSON.stringify(value));
  return [
    // The name of an undo begins with that word.
    kind === "undo" ? name : `${kind} ${name}`,
    child === undefined ? "" : ` (${shownJobRef(child)})`,
    ` ${stateText(call)}`,
    until === undefined ? "" : ` until ${shownMoment(until)}`,
    outcome === undefined ? "" : `: ${shortened(outcome)}`,
  ].join("");
}

function stateText({ state, kind, until, isTimedOut }: CallDetails): string {
  if (state !== "open") return isTimedOut ? "timed out" : state;
  if (kind === "sleep") return "sleeping";
  if (kind === "signal" || kind === "message" || kind === "child") return "waiting";
  return until === undefined ? "running" : "retrying";
}

function inOrder(rows: readonly Row[]): Row[] {
  return rows.toSorted((a, b) => a.at - b.at);
}

/** Draws work as `█`, a wait as `─`, a shortened wait as `┄`, and a moment as `•`. */
function barOf({ at, to, work = [] }: Row, axis: TimeAxis, isCut: readonly boolean[]): string {
  const [first, end] = cellsOf(axis, { from: at, to: to ?? at });
  const cells = isCut.map((cut, cell): string => {
    if (cell < first || cell >= end) return " ";
    return to === undefined ? "•" : cut ? "┄" : "─";
  });
  for (const span of work) cells.fill("█", ...cellsOf(axis, span));
  return cells.join("");
}

/** Returns a span's first cell, and the one after its last. It has at least one. */
function cellsOf({ place }: TimeAxis, { from, to }: Span): [number, number] {
  const first = Math.min(AXIS_LENGTH - 1, Math.round(place(from) * AXIS_LENGTH));
  return [first, Math.max(first + 1, Math.round(place(to) * AXIS_LENGTH))];
}
