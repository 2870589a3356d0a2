/**
 * Pages through the jobs of a state, or those of one key. Brokers list only from the front, so a cursor names
 * the last job of its page. If that job has left, the next page begins at the front again, and skips none.
 *
 * @module
 */
import * as v from "valibot";
import type { JobState, PeekedJob } from "../broker.ts";
import { TooLargeError } from "../errors.ts";
import { assertFullFor, queueWith } from "../job/broker_kinds.ts";
import type { ControlTarget } from "../job/control_target.ts";
import { storedId } from "../names.ts";
import { hashOf } from "../util/hash.ts";
import { peekedBodies, type ShownBodies } from "./body_start.ts";

/** Each page reads those before it too, so pages end after this many jobs. */
export const MAX_DEPTH = 10_000;

/** Returns the most jobs that a call on many jobs lists. A platform with limits has little memory too. */
export function maxListed({ platform }: ControlTarget): number {
  return Number.isFinite(platform.limits.requests) ? MAX_DEPTH : 100_000;
}

const CURSOR_HELP = "the cursor of an earlier page";
export const PAGE_CURSOR = v.optional(
  v.pipe(v.string(CURSOR_HELP), v.regex(/^(\d{1,5}-\w+)?$/, CURSOR_HELP)),
);

interface JobQuery {
  readonly key?: string | undefined;
  readonly limit: number;
  readonly withBodies: ShownBodies;
  readonly cursor?: string | undefined;
}

export async function pageOfJobs(
  target: ControlTarget,
  state: JobState,
  query: JobQuery,
): Promise<{ readonly jobs: readonly PeekedJob[]; readonly cursor?: string }> {
  const [depth = 0, last] = query.cursor?.split("-") ?? [];
  if (Number(depth) >= MAX_DEPTH)
    throw new TooLargeError(
      `Pages end after ${MAX_DEPTH} jobs, and there are more. Add a key, or use counts`,
    );
  // New jobs may have moved the last one back.
  const limit = 2 * Number(depth) + query.limit + 1;
  const all = await firstJobs(target, state, { ...query, limit });
  // Ready jobs with keys change places, so there a mark stands for all the jobs before it too.
  const firstKey = state === "ready" ? all.findIndex(({ key }) => key !== undefined) : -1;
  const marks: string[] = [];
  for (const [index, job] of all.entries())
    marks.push(hashOf(`${firstKey >= 0 && index >= firstKey ? marks.at(-1) : ""} ${identityOf(job)}`));
  const from = marks.indexOf(last as string) + 1;
  const jobs = all.slice(from, from + query.limit);
  const end = from + jobs.length;
  if (end === all.length && end < limit) return { jobs };
  return { jobs, cursor: `${end}-${marks[end - 1]}` };
}

/** Returns fewer than `limit` jobs only if it has searched the whole state. */
export async function firstJobs(
  target: ControlTarget,
  state: JobState,
  { key, limit, withBodies }: JobQuery,
  isWanted: (job: PeekedJob) => boolean = () => true,
): Promise<PeekedJob[]> {
  const queue = queueWith(target, "peek");
  if (key !== undefined) assertFullFor(target.broker, "key", "for a search");
  const search = key && storedId(key);
  for (let asked = limit; ; asked *= 8) {
    const jobs = await queue.peek(state, asked, {
      ...peekedBodies(withBodies),
      search,
      isKey: search !== undefined,
    });
    const hits = jobs.filter((job) => (search === undefined || job.key === search) && isWanted(job));
    const distinct = [...new Map(hits.map((job) => [identityOf(job), job])).values()];
    if (distinct.length >= limit || jobs.length < asked) return distinct.slice(0, limit);
  }
}

/** A job that has run and come back has another place, so it counts as another one. */
export function identityOf({ id, enqueuedAt, attempts, dueAt, diedAt }: PeekedJob): string {
  return [id, enqueuedAt, attempts, dueAt, diedAt].join();
}
