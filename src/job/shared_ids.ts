/**
 * Says which job a call by id means, if several have that id. A lookup shows the newest. A broker returns
 * one job at a time, in the order of `port/states.ts`.
 *
 * @module
 */

import type { FindOptions, JobState, PeekedJob } from "../broker.ts";
import { UNIQUE_HEADER } from "../define/checked.ts";
import { ALL_STATES, UNFINISHED } from "../port/states.ts";
import { isRun } from "./saved.ts";

export type Find = (states?: readonly JobState[], options?: FindOptions) => Promise<PeekedJob | undefined>;

/**
 * Returns the job that the broker prefers. The restart of a journal without a seed may not hold its id, so a
 * broker may show the earlier, finished run instead.
 */
async function current(find: Find): Promise<PeekedJob | undefined> {
  const job = await find();
  const isDoneWithoutSeed =
    job?.state === "done" &&
    isRun(job) &&
    /"type":"begin","at":\d+(?:\}|,"body"|,"received")/.test(job.saved as string);
  return (isDoneWithoutSeed && (await find(UNFINISHED))) || job;
}

/** Returns an unfinished job, or else the one that ended last. A run's controls and streams use it. */
export async function lastActive(find: Find): Promise<PeekedJob | undefined> {
  return orDoneLater(find, await current(find));
}

/** Returns the newest job. Only with `unique` can a job be enqueued before the previous one has ended. */
export async function newest(find: Find): Promise<PeekedJob | undefined> {
  const first = await current((states) => find(states, { newestFirst: true }));
  if (first === undefined || !(UNIQUE_HEADER in first.headers)) return orDoneLater(find, first);
  let job = first;
  for (let other: PeekedJob | undefined = first; other; other = await nextAfter(find, other))
    if (isNewer(other, job)) job = other;
  return job;
}

/** Leaves out a job that had ended before `seen` was enqueued. It shows again when `seen` is deleted. */
export function unlessBefore(job: PeekedJob | undefined, seen: PeekedJob | undefined): PeekedJob | undefined {
  if (job === undefined || seen === undefined || job.enqueuedAt >= seen.enqueuedAt) return job;
  return endOf(job) <= seen.enqueuedAt ? undefined : job;
}

async function orDoneLater(find: Find, job: PeekedJob | undefined): Promise<PeekedJob | undefined> {
  const done = job?.state === "dead" ? await find(["done"]) : undefined;
  return (done?.doneAt ?? 0) > (job?.diedAt ?? 0) ? done : job;
}

async function nextAfter(find: Find, { state }: PeekedJob): Promise<PeekedJob | undefined> {
  const later = ALL_STATES.slice(ALL_STATES.indexOf(state) + 1);
  return later.length === 0 ? undefined : find(later, { newestFirst: true });
}

/** Within one millisecond, the job that has begun is the older one: it had to free the id. */
function isNewer(job: PeekedJob, than: PeekedJob): boolean {
  return job.enqueuedAt === than.enqueuedAt ? job.attempts === 0 : job.enqueuedAt > than.enqueuedAt;
}

function endOf({ doneAt, diedAt }: PeekedJob): number {
  return doneAt ?? diedAt ?? Infinity;
}
