/**
 * Decides which jobs a search finds. Lists and `retryNow` share it, so that they agree.
 *
 * @module
 */
import type { JobState, PeekedJob } from "../broker.ts";
import { withoutMark } from "../define/checked.ts";
import { queueWith } from "../job/broker_kinds.ts";
import type { ControlTarget } from "../job/control_target.ts";
import { isInGroup } from "../job/error_groups.ts";
import type { JobFilter } from "../job/list/types.ts";
import { withPausedKeys } from "../job/paused_keys/paused_jobs.ts";
import { causeIn, firstLines } from "../root_cause.ts";
import { usersSearchFor } from "../util/search.ts";
import { peekedBodies, type ShownBodies } from "./body_start.ts";
import { firstJobs, identityOf, MAX_DEPTH } from "./job_pages.ts";
import { peekJobs, withShownIds } from "./peek.ts";
import { errorOf, listedJob } from "./shown_job.ts";

/** A search of errors first reads this many jobs for each one that it has to find. */
const READ_PER_HIT = 20;

interface JobSearch extends JobFilter {
  readonly limit: number;
  readonly withBodies: ShownBodies;
  readonly newestFirst?: boolean | undefined;
  /** True for a caller who sees only the first lines of errors, and could else guess the others. */
  readonly isReader?: boolean;
}

interface FoundJobs {
  /** With their stored ids. */
  readonly jobs: readonly PeekedJob[];
  /** The jobs at the front that were read, also those that do not match. */
  readonly read: readonly PeekedJob[];
  /** Set if jobs behind the first `MAX_DEPTH` may have a matching error. */
  readonly isPartial?: true;
}

/** Returns the jobs that a search finds, as lists show them. */
export async function listFound(
  ...[target, state, query]: Parameters<typeof findJobs>
): Promise<{ readonly jobs: readonly object[]; readonly isPartial?: true | undefined }> {
  const { jobs, isPartial } = await findJobs(target, state, query);
  const listed = (await withPausedKeys(target, jobs)).map((job) =>
    listedJob(withShownIds({ ...job, headers: withoutMark(job.headers) }), query.withBodies),
  );
  return { jobs: listed, isPartial };
}

/** Brokers search ids, keys and the errors of dead letters. This compares all else, among the first jobs. */
export async function findJobs(target: ControlTarget, state: JobState, query: JobSearch): Promise<FoundJobs> {
  const { key, search = "", error, limit, withBodies, newestFirst } = query;
  const fits = matcherOf(query);
  const queue = queueWith(target, "peek");
  const peek = (most: number, bodies: ShownBodies, text: string): Promise<PeekedJob[]> =>
    key !== undefined || (state === "delayed" && text === "")
      ? firstJobs(target, state, { key, limit: most, withBodies: bodies })
      : peekJobs(queue.peek.bind(queue), state, most, { ...peekedBodies(bodies), search: text, newestFirst });

  const needsDepth = error !== undefined || (search !== "" && (state === "delayed" || key !== undefined));
  if (!needsDepth) {
    const read = await peek(limit, withBodies, search);
    return { jobs: read.filter(fits), read };
  }

  const narrowedBy = state === "delayed" ? "" : search || longestPart(error ?? "");
  let depth = Math.min(READ_PER_HIT * limit, MAX_DEPTH);
  let read = await peek(depth, false, narrowedBy);
  if (depth < MAX_DEPTH && read.length === depth && read.filter(fits).length < limit) {
    depth = MAX_DEPTH;
    read = await peek(depth, false, narrowedBy);
  }
  let jobs = read.filter(fits).slice(0, limit);
  const last = jobs.at(-1);
  // Bodies may be large, so they are read only up to the last hit. New jobs may have moved that one back.
  if (last && withBodies)
    jobs = (await peek(Math.min(read.indexOf(last) + 1 + limit, depth), withBodies, narrowedBy)).filter(fits);
  if (read.length < depth || jobs.length >= limit) return { jobs: jobs.slice(0, limit), read };

  const known = new Set(jobs.map(identityOf));
  const byIdOrKey = state === "delayed" && search !== "" ? await peek(limit, withBodies, search) : [];
  const behind = byIdOrKey.filter((job) => fits(job) && !known.has(identityOf(job)));
  return { jobs: [...jobs, ...behind].slice(0, limit), read, isPartial: true };
}

function matcherOf({ search = "", error: group, isReader }: JobSearch): (job: PeekedJob) => boolean {
  if (search === "" && group === undefined) return () => true;
  const hasText = usersSearchFor(search);
  return (job) => {
    const whole = errorOf(job);
    const error = isReader && whole ? firstLines(whole) : whole;
    if (!hasText({ ...withShownIds(job), error })) return false;
    return group === undefined || (error !== undefined && isInGroup(causeIn(error), group));
  };
}

/** Returns a text that all errors of a group contain. */
function longestPart(group: string): string {
  return group.split("…").reduce((longest, part) => (part.length > longest.length ? part : longest));
}
