/**
 * Draws queues as lines of text that fit a terminal.
 *
 * @module
 */

import { counted } from "../../../src/util/counted.ts";
import { shownDuration } from "../../../src/util/duration_text.ts";
import { notesOf, troublesOf } from "../commands/stats.ts";
import type { Io } from "../output/io.ts";
import { printable } from "../output/printable.ts";
import { hasNewDead, type TopQueue } from "./recent.ts";

/** The state of all queues at a time. */
export interface View {
  /** The broker or the worker that was asked. */
  readonly source: string;
  /** When the queues were read, in Unix milliseconds. */
  readonly at: number;
  /** The queues that need attention come first. */
  readonly queues: readonly TopQueue[];
  /** Why the queues could not be read since then. */
  readonly fault?: string | undefined;
}

/** The room for a picture, in characters and lines. */
export interface ScreenSize {
  readonly columns: number;
  readonly rows: number;
}

const UNLIMITED: ScreenSize = { columns: Number.POSITIVE_INFINITY, rows: Number.POSITIVE_INFINITY };

interface Column {
  readonly head: string;
  /** On a narrow terminal, columns with high numbers are left out. */
  readonly rank: number;
  /** The least width. It keeps the table still while numbers grow. */
  readonly width: number;
  /** Set if its texts can be cut off: the width that it needs at least. */
  readonly cutTo?: number;
  readonly isText?: boolean;
  cell(queue: TopQueue): string | undefined;
  /** Returns true if the cell is shown in red. */
  alarm?(queue: TopQueue): boolean;
}

const QUEUE: Column = { head: "queue", rank: 0, width: 8, isText: true, cell: ({ queue }) => queue };

const SIZES: readonly Column[] = [
  { head: "ready", rank: 1, width: 7, cell: ({ sizes }) => whole(sizes?.ready) },
  { head: "±/s", rank: 5, width: 6, cell: ({ perSecond }) => change(perSecond?.ready) },
  { head: "oldest", rank: 3, width: 6, cell: ({ oldestMs }) => age(oldestMs) },
  { head: "delayed", rank: 6, width: 7, cell: ({ sizes }) => whole(sizes?.delayed) },
  { head: "±/s", rank: 13, width: 6, cell: ({ perSecond }) => change(perSecond?.delayed) },
  { head: "running", rank: 4, width: 7, cell: ({ sizes }) => whole(sizes?.held) },
  { head: "±/s", rank: 14, width: 6, cell: ({ perSecond }) => change(perSecond?.held) },
  { head: "failed", rank: 2, width: 6, cell: ({ sizes }) => whole(sizes?.dead), alarm: hasNewDead },
  { head: "±/s", rank: 8, width: 6, cell: ({ perSecond }) => change(perSecond?.dead), alarm: hasNewDead },
];

const WORK: readonly Column[] = [
  { head: "done/s", rank: 9, width: 6, cell: (queue) => slowRate(workPerSecond(queue, "done")) },
  {
    head: "errors/s",
    rank: 10,
    width: 8,
    cell: (queue) => slowRate(workPerSecond(queue, "failed")),
    alarm: (queue) => (workPerSecond(queue, "failed") ?? 0) > 0,
  },
  {
    head: "job time",
    rank: 11,
    width: 8,
    cell: ({ activity, worker }) => time(activity?.runMs ?? worker?.jobMs),
  },
];

const CLAIMS: readonly Column[] = [
  { head: "jobs/claim", rank: 12, width: 10, cell: ({ worker }) => rate(worker?.jobsPerClaim) },
  { head: "claims/job", rank: 15, width: 10, cell: ({ worker }) => rate(worker?.claimsPerJob) },
];

/** It is the last column, so that its texts can have the rest of the line. */
const NOTES: Column = {
  head: "",
  rank: 7,
  width: 0,
  cutTo: "paused, ends in 5m".length,
  isText: true,
  cell: ({ sizes, activity, runs, error }) => {
    if (sizes === null) return error ?? "not created yet";
    const warning =
      activity?.undrainedMs === undefined ? [] : [`not drained for ${age(activity.undrainedMs)}`];
    return [...warning, ...troublesOf(runs), ...notesOf(sizes)].join("; ");
  },
  alarm: ({ activity, runs, error }) => (activity?.undrainedMs ?? runs ?? error) !== undefined,
};

/** Returns a rate of all workers. The worker that was asked shows a rise sooner than the store does. */
function workPerSecond({ worker, activity }: TopQueue, name: "done" | "failed"): number | undefined {
  const own = worker?.[`${name}PerSecond`];
  if (activity === undefined) return own;
  // A run usually fails with a failed step, which must not count twice.
  const steps = name === "failed" ? (activity.failedStepsPerMinute ?? 0) : 0;
  return Math.max(own ?? 0, activity[`${name}PerMinute`] / 60, steps / 60);
}

/** Returns the lines of a picture. They fit into the room, if there is one. */
export function picture(view: View, style: Io["style"], room = UNLIMITED): readonly string[] {
  const { queues, fault, source } = view;
  const time = new Date(view.at).toISOString().replace(/\.\d+/, "");
  const hint = room === UNLIMITED ? "" : "q quits  ";
  const head = [`${time}  ${counted(queues.length, "queue")}  ${hint}${source}`.slice(0, room.columns)];
  if (fault !== undefined) head.push(style("red", printable(fault).slice(0, room.columns)));
  if (queues.length === 0) return [...head, "There are no queues yet"];
  const [names = "", ...lines] = table(queues, style, room.columns);
  const free = room.rows - head.length - 1;
  if (lines.length <= free) return [...head, names, ...lines];
  const shown = Math.max(0, free - 1);
  return [...head, names, ...lines.slice(0, shown), `${counted(lines.length - shown, "more queue")}`];
}

const BETWEEN = "  ";

function table(queues: readonly TopQueue[], style: Io["style"], width: number): readonly string[] {
  const hasWorker = queues.some(({ worker }) => worker !== undefined);
  const hasWork = hasWorker || queues.some(({ activity }) => activity !== undefined);
  const work = [...(hasWork ? WORK : []), ...(hasWorker ? CLAIMS : [])];
  const all = [QUEUE, ...SIZES, ...work, NOTES].map((column) => {
    const cells = queues.map((queue) => printable(column.cell(queue) ?? ""));
    const widest = Math.max(column.width, column.head.length, ...cells.map((cell) => cell.length));
    // A long name must not push the numbers out.
    const most = column === QUEUE ? Math.max(QUEUE.width, Math.floor(width / 3)) : widest;
    return { ...column, cells, width: Math.min(widest, most) };
  });
  const columns = fitting(all, width);
  const padded = (text: string, { width, isText }: Column) =>
    isText ? text.slice(0, width).padEnd(width) : text.padStart(width);
  const names = columns.map((column) => padded(column.head, column)).join(BETWEEN);
  const lines = queues.map((queue, i) =>
    columns
      .map((column) => {
        const text = padded(column.cells[i]!, column);
        return column.alarm?.(queue) ? style("red", text) : text;
      })
      .join(BETWEEN)
      .trimEnd(),
  );
  return [style("bold", names.trimEnd()), ...lines];
}

/** Returns the columns that fit beside each other, cut off if they can be. The first in rank stay. */
function fitting<C extends Column>(columns: readonly C[], width: number): readonly C[] {
  let used = -BETWEEN.length;
  const left = columns
    .toSorted((a, b) => a.rank - b.rank)
    .find((column) => {
      used += BETWEEN.length + Math.min(column.width, column.cutTo ?? column.width);
      return used > width;
    });
  const kept = left === undefined ? columns : columns.filter(({ rank }) => rank < left.rank);
  const all = kept.reduce((sum, column) => sum + BETWEEN.length + column.width, -BETWEEN.length);
  if (all <= width) return kept;
  return kept.map((one) => (one.cutTo === undefined ? one : { ...one, width: one.width - (all - width) }));
}

function whole(count: number | undefined): string | undefined {
  return count?.toLocaleString("en");
}

/** Returns a change with its sign. Empty for none, so that changes stand out. */
function change(perSecond = 0): string {
  const text = rate(perSecond);
  if (text === "0") return "";
  return perSecond > 0 ? `+${text}` : text;
}

/** Returns a number with a decimal if it is small: `1,234`, `16`, `0.5`. */
function rate(value: number): string;
function rate(value: number | undefined): string | undefined;
function rate(value: number | undefined): string | undefined {
  if (value === undefined) return undefined;
  const rounded = Number(value.toFixed(Math.abs(value) < 10 ? 1 : 0));
  return (rounded === 0 ? 0 : rounded).toLocaleString("en");
}

/** The same, but a few jobs per minute do not show as 0. */
function slowRate(value: number | undefined): string | undefined {
  return value && value < 0.05 ? value.toFixed(2) : rate(value);
}

/** Returns an age in whole units. Milliseconds would change all the time. */
function age(ms: number | undefined): string | undefined {
  if (ms === undefined) return undefined;
  return ms < 1_000 ? "<1s" : shownDuration(ms);
}

function time(ms: number | undefined): string | undefined {
  if (ms === undefined) return undefined;
  return ms < 1_000 ? `${rate(ms)}ms` : `${rate(ms / 1_000)}s`;
}
