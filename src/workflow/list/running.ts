/**
 * Finds running runs among a queue's held jobs. The index lists a run as running only after a second.
 *
 * @module
 */
import type { RecordQueue } from "../../broker.ts";
import { RUN_HEADER } from "../../define/checked.ts";
import type { ControlTarget } from "../../job/control_target.ts";
import { entryOf, firstPlace, type RunEntry } from "../../job/list/entries.ts";
import { isRun, readSaved } from "../../job/saved.ts";
import { runOf } from "../journal/details.ts";

/** More jobs than the workers of one queue hold. */
const ALL_HELD = 1_000_000;

/** Returns an entry for each run that `find` shows as running. */
export async function runningRuns({
  queue,
  isWorkflow,
}: ControlTarget & { queue: RecordQueue }): Promise<RunEntry[]> {
  const held = await queue.peek("held", ALL_HELD, { withBodies: false });
  return held.flatMap((job) => {
    if (!(isWorkflow || RUN_HEADER in job.headers || isRun(job))) return [];
    const saved = readSaved(job.saved);
    const state = runOf(job, saved)?.status ?? "running";
    const { place, version, changedAt } = saved.listing ?? {
      place: firstPlace(queue.name, job, job.enqueuedAt),
      version: 0,
      changedAt: Math.floor(job.enqueuedAt),
    };
    return state === "running" ? entryOf(job, { place, version, state, changedAt }) : [];
  });
}
