/**
 * Takes all dead letters of a queue that have failed until now, however many they are.
 *
 * @module
 */
import type { QueueCounts } from "../../../../producer/queue_control.ts";
import type { ListedJob } from "../../../../producer/shown_job.ts";
import { call, get, type JobListing, MAX_LISTED, queuePath } from "../api.ts";
import { queryOf } from "../route.ts";
import { NOTHING, type Step } from "./steps.ts";

/** How many dead letters are read to find the latest failure. Workers may store them out of order. */
const NEWEST = 20;

/**
 * Returns the number of the dead letters, and the steps that change no more than those. Returns undefined if
 * the broker has no refs.
 *
 * @param stepsFor returns the steps that change some of them.
 */
export async function failedUntilNow(
  queue: string,
  stepsFor: (jobs: readonly ListedJob[]) => Step,
  signal: AbortSignal,
): Promise<{ readonly total: number; readonly step: Step } | undefined> {
  const path = queuePath(queue, "dead");
  const { jobs: newest } = await get<JobListing>(path + queryOf({ limit: NEWEST, newest: true }), signal);
  if (newest.some(({ ref }) => ref === undefined)) return undefined;
  const diedBy = Math.max(...newest.map(({ diedAt = 0 }) => diedAt));
  // Count after listing. Otherwise the total misses a job that fails between the two requests.
  const { counts } = await get<{ counts: QueueCounts }>(queuePath(queue, "counts"), signal);
  const total = newest.length === 0 ? 0 : counts.failed;
  const taken = new Set<string | undefined>();

  /** Returns the oldest jobs within the bound. Refused jobs stay at the front, so it pages past those. */
  async function nextJobs(): Promise<readonly ListedJob[]> {
    for (let cursor = ""; taken.size < total;) {
      const page = await call<JobListing>("GET", `${path}?limit=${MAX_LISTED}&cursor=${cursor}`);
      const within = page.jobs.filter(({ diedAt = 0 }) => diedAt <= diedBy);
      const fresh = within.filter(({ ref }) => !taken.has(ref));
      if (fresh.length > 0 || within.length === 0 || page.cursor === undefined)
        return fresh.slice(0, total - taken.size);
      cursor = page.cursor;
    }
    return [];
  }

  let current: Step | undefined;
  async function step(): ReturnType<Step> {
    if (current === undefined) {
      const jobs = await nextJobs();
      for (const { ref } of jobs) taken.add(ref);
      if (jobs.length > 0) current = stepsFor(jobs);
      // Change nothing in this step, because the person may have pressed Stop during the listing.
      return { ...NOTHING, isDone: jobs.length === 0 };
    }
    const tally = await current();
    if (tally.isDone) current = undefined;
    return { ...tally, isDone: tally.isDone && taken.size === total };
  }
  return { total, step };
}
