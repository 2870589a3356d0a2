/**
 * Pages through the jobs of a state, or those of one key. A cursor holds the broker's bookmark. Without
 * bookmarks, a broker lists only from the front, and a cursor names the last job of its page. If that job has
 * left, the next page begins at the front again, and skips none.
 *
 * @module
 */
import * as v from "valibot";
import type { JobState, PeekedJob, PeekOptions } from "../broker.ts";
import { TooLargeError } from "../errors.ts";
import { assertFullFor, queueWith } from "../job/broker_kinds.ts";
import { type ControlTarget, isFullTarget } from "../job/control_target.ts";
import { findListed } from "../job/refs.ts";
import { storedId } from "../names.ts";
import { hashOf } from "../util/hash.ts";
import { peekedBodies, type ShownBodies } from "./body_start.ts";

/** Without bookmarks, each page reads those before it too. So pages end after this many jobs. */
export const MAX_DEPTH = 10_000;

/** Returns the most jobs that a call on many jobs lists. A platform with limits has little memory too. */
export function maxListed({ platform }: ControlTarget): number {
  return Number.isFinite(platform.limits.requests) ? MAX_DEPTH : 100_000;
}

/** Begins a cursor that holds a bookmark. */
const AFTER = "after-";
const CURSOR_HELP = "the cursor of an earlier page";
export const PAGE_CURSOR = v.optional(
  v.pipe(v.string(CURSOR_HELP), v.regex(/^(\d{1,5}-\w+|after-[\w.]{1,200})?$/, CURSOR_HELP)),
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
  const { cursor = "" } = query;
  const after = cursor === "" || cursor.startsWith(AFTER) ? cursor.slice(AFTER.length) : undefined;
  const [depth = 0, last] = after === undefined ? cursor.split("-") : [];
  if (Number(depth) >= MAX_DEPTH)
    throw new TooLargeError(
      `Pages end after ${MAX_DEPTH} jobs, and there are more. Add a key, or use counts`,
    );
  // Reads twice as deep, because new jobs may have pushed the previous page's last job further back.
  const limit = 2 * Number(depth) + query.limit + 1;
  // Reads the bodies of just this page afterwards, by their refs. Jobs that are done have no refs.
  const addsBodies =
    after === undefined && query.withBodies === true && state !== "done" && isFullTarget(target);
  const all = await firstJobs(target, state, {
    ...query,
    limit,
    after,
    ...(addsBodies && { withBodies: false }),
  });
  // Ready jobs with keys change places. From the first such job on, a mark also covers all jobs before it.
  // Otherwise the next page would skip a job that has moved in front of the marked one.
  const firstKey = state === "ready" ? all.findIndex(({ key }) => key !== undefined) : -1;
  const marks: string[] = [];
  for (const [index, job] of all.entries())
    marks.push(hashOf(`${firstKey >= 0 && index >= firstKey ? marks.at(-1) : ""} ${identityOf(job)}`));
  const from = marks.indexOf(last as string) + 1;
  const page = all.slice(from, from + query.limit).map(({ bookmark: _, ...job }) => job);
  const end = from + page.length;
  const jobs = addsBodies ? await findListed(target.queue, page) : page;
  if (end === all.length && end < limit) return { jobs };
  const bookmark = all[end - 1]?.bookmark;
  return { jobs, cursor: bookmark === undefined ? `${end}-${marks[end - 1]}` : AFTER + bookmark };
}

/** Returns fewer than `limit` jobs only if it has searched the whole state. */
export async function firstJobs(
  target: ControlTarget,
  state: JobState,
  { key, limit, withBodies, after }: JobQuery & Pick<PeekOptions, "after">,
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
      after,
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
