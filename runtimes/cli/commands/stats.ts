/**
 * `stats`: shows how many jobs each queue has.
 *
 * @module
 */
import type { QueueSizes } from "../../../src/broker.ts";
import type { QueueReport } from "../../../src/http/monitoring/queue_reports.ts";
import { MAX_RUNS, type TroubledRuns } from "../../../src/producer/problems.ts";
import { shownDuration } from "../../../src/util/duration_text.ts";
import { defineCommand, FAILED_HELP } from "../command.ts";
import { CommandError } from "../input/flags.ts";
import type { Io } from "../output/io.ts";
import { limitsOf } from "../output/limits.ts";
import { printable } from "../output/printable.ts";
import { table } from "../output/table.ts";
import { QUEUE_FLAGS } from "../queue_command.ts";
import { queueReports } from "../store/queue_reports.ts";
import { type ListedQueue, type Store, withStore } from "../store/with_store.ts";

type CountedQueue = ListedQueue & QueueSizes & Pick<QueueReport, "runs">;
type UnreadQueue = Required<Pick<QueueReport, "queue" | "error">>;

export default defineCommand({
  name: "stats",
  args: "[QUEUE…]",
  summary: "Show how many jobs are in each queue",
  about: `Without a QUEUE, shows all queues of the broker, and those of the worker that are not created yet. The last column
counts the runs that are blocked, retry a step or have left work not undone. It also says if a queue is paused, which
limits it has, and how many of its ready jobs wait for another one of their key.`,
  exits: { 0: "success", 1: FAILED_HELP },
  flags: QUEUE_FLAGS,
  inEveryPartition: () => true,
  async run(context, { flags, positionals }) {
    return await withStore(context, flags, { names: positionals, ifAbsent: "list" }, async (store) => {
      const rows = await readRows(store);
      const counted = rows.filter((row) => !("error" in row));
      context.addToSum?.(counted);
      if (flags.json) context.io.out(JSON.stringify(rows));
      else printRows(context.io, rows);
      return counted.length < rows.length ? 1 : 0;
    });
  },
  printSum(io, parts) {
    const queues = Map.groupBy([...parts.values()].flat() as CountedQueue[], (row) => row.queue);
    const sums = [...queues].map(([queue, rows]) => {
      const sum = (state: "ready" | "delayed" | "held" | "dead"): number =>
        rows.reduce((total, row) => total + row[state], 0);
      const runs = (kind: keyof TroubledRuns): number =>
        rows.reduce((total, row) => total + (row.runs?.[kind] ?? 0), 0);
      return {
        queue,
        ready: sum("ready"),
        delayed: sum("delayed"),
        held: sum("held"),
        dead: sum("dead"),
        paused: false,
        runs: { retrying: runs("retrying"), blocked: runs("blocked"), notUndone: runs("notUndone") },
      };
    });
    io.out(io.style("bold", printable(`Sum of ${[...parts.keys()].join(", ")}`)));
    printRows(io, sums);
  },
});

async function readRows({ call, named, listed }: Store): Promise<(CountedQueue | UnreadQueue)[]> {
  const reports = new Map((await queueReports(call, named)).map((report) => [report.queue, report]));
  return (listed ?? [...reports.values()]).map(({ queue }) => {
    const report = reports.get(queue);
    if (report === undefined)
      return { queue, ready: 0, delayed: 0, held: 0, dead: 0, paused: false, absent: true };
    const { sizes, runs, error } = report;
    if (error !== undefined) return { queue, error };
    if (sizes === null) throw new CommandError("The broker cannot count jobs");
    return { queue, ...sizes, ...(runs && { runs }) };
  });
}

function printRows(io: Io, rows: readonly (CountedQueue | UnreadQueue)[]): void {
  const cells = rows.map((row) => {
    if ("error" in row) return [printable(row.queue), "-", "-", "-", "-", printable(row.error)];
    const notes = row.absent ? ["not created yet"] : [...troublesOf(row.runs), ...notesOf(row)];
    return [printable(row.queue), row.ready, row.delayed, row.held, row.dead, notes.join("; ")];
  });
  if (rows.length === 0) io.out("There are no queues yet");
  else for (const line of table(["queue", "ready", "delayed", "running", "failed", ""], cells)) io.out(line);
}

export function troublesOf(runs: TroubledRuns | undefined): string[] {
  const counts = { "not undone": runs?.notUndone, blocked: runs?.blocked, retrying: runs?.retrying };
  return Object.entries(counts).flatMap(([name, count]) =>
    count ? `${count.toLocaleString("en")}${count >= MAX_RUNS ? "+" : ""} ${name}` : [],
  );
}

/** Returns what can keep a queue's ready jobs waiting: a pause, other jobs of their key, and limits. */
export function notesOf({ paused, pauseEndsInMs, waiting, rules = {} }: QueueSizes): string[] {
  const { perKey, ...all } = rules;
  const [ofQueue, ofKey] = [limitsOf(all), perKey === undefined ? "" : limitsOf(perKey)];
  return [
    ...(paused
      ? [pauseEndsInMs === undefined ? "paused" : `paused, ends in ${shownDuration(pauseEndsInMs)}`]
      : []),
    ...(waiting === undefined ? [] : [`${waiting.toLocaleString("en")} waiting for their key`]),
    ...(ofQueue === "" ? [] : [`at most ${ofQueue}`]),
    ...(ofKey === "" ? [] : [`per key ${ofKey}`]),
  ];
}
