/**
 * Deletes, redrives or controls exactly the jobs and runs that a caller has listed.
 *
 * @module
 */
import type { PeekedJob } from "../broker.ts";
import { RunRefusedError } from "../errors.ts";
import type { FullTarget } from "../job/control_target.ts";
import {
  ACTS_ON,
  type BulkAction,
  type BulkRefusal,
  type RefResult,
  type RunFilter,
} from "../job/list/types.ts";
import { placeOfRef, refOfPlace, runRefOf } from "../job/refs.ts";
import { shownId } from "../names.ts";
import { allEnded } from "../util/async.ts";
import { Cancellation } from "../workflow/cancellation.ts";
import { runsAt } from "../workflow/list/list.ts";
import { directly } from "../workflow/list/outside_changes.ts";
import { deleteListed, REQUESTS_PER_RUN } from "../workflow/list/removal.ts";
import { actOnFound, RUNS_AT_ONCE } from "./bulk_runs.ts";
import { cancelJob, mayBeRun } from "./cancel.ts";
import { redriveListed } from "./redrive.ts";

/** A call begins no further step after this many milliseconds, before a proxy cuts its request. */
const PAGE_MS = 5_000;
/**
 * The share of an invocation's requests that a call plans with. The rest is for opening and for surprises.
 */
const SHARE_OF_REQUESTS = 0.6;
const JOBS_PER_STEP = 100;
const RUNS_PER_STEP = 4 * RUNS_AT_ONCE;

/** A step's outcome. It has tried the refs that are not `left`. */
type Step<Counts> = Pick<RefResult, "refused" | "stale"> & {
  readonly counts: Counts;
  readonly left?: string[];
};

/** Deletes jobs from last to first. Asks unfinished runs to end instead. */
export async function deleteRefs(
  target: FullTarget,
  refs: readonly string[],
): Promise<RefResult & { readonly deleted: number; readonly cancelled: number }> {
  const none = { deleted: 0, cancelled: 0 };
  const result = await inSteps(target, refs.toReversed(), JOBS_PER_STEP, none, async (some, mostRuns) => {
    const found = await target.queue.findRefs(some, false);
    const tooMany = found.filter((job) => mayBeRun(target, job))[mostRuns];
    const jobs = tooMany ? found.slice(0, found.indexOf(tooMany)) : found;
    const tried = tooMany ? some.slice(0, some.indexOf(tooMany.ref as string)) : some;
    const {
      stuck = [],
      runs = [],
      others = [],
    } = Object.groupBy(jobs, (job) =>
      job.cannotCancel ? "stuck" : job.state !== "dead" && mayBeRun(target, job) ? "runs" : "others",
    );
    const deleted = await deleteListed(target, others, directly, () => JOBS_PER_STEP);
    await target.ends?.recordCancelled(deleted.filter(({ state }) => state !== "dead"));
    const cancelled = await cancelRuns(target, runs);
    const reason = "the broker has no record of it. Give such jobs an id, or delete all of their state";
    return {
      counts: { deleted: deleted.length, cancelled: cancelled.length },
      refused: stuck.map(({ id }) => ({ queue: target.queue.name, id: shownId(id), reason })),
      stale: without(tried, [...stuck, ...deleted, ...cancelled]),
      left: some.slice(tried.length),
    };
  });
  return { ...result, stale: result.stale.toReversed(), left: result.left.toReversed() };
}

/** Returns the runs that were asked to end. */
async function cancelRuns(target: FullTarget, runs: readonly PeekedJob[]): Promise<PeekedJob[]> {
  const cancellation = new Cancellation();
  const cancel = async (run: PeekedJob): Promise<PeekedJob[]> => {
    const assertMeant = (job: PeekedJob): void => {
      if (runRefOf(target.queue, job) !== runRefOf(target.queue, run))
        throw new RunRefusedError(shownId(run.id), "cancel", "another run has its id");
    };
    try {
      const { was = "done" } = await cancelJob({ ...target, assertMeant }, shownId(run.id), cancellation);
      return was === "done" || was === "dead" ? [] : [run];
    } catch (error) {
      if (error instanceof RunRefusedError) return [];
      throw error;
    }
  };
  const cancelled: PeekedJob[] = [];
  for (const left = [...runs]; left.length > 0;)
    cancelled.push(...(await allEnded(left.splice(0, RUNS_AT_ONCE).map(cancel))).flat());
  return cancelled;
}

/** Redrives dead letters in the order of their refs. The ref of a job in another state counts as stale. */
export function redriveRefs(
  target: FullTarget,
  refs: readonly string[],
): Promise<RefResult & { readonly redriven: number }> {
  return inSteps(target, refs, JOBS_PER_STEP, { redriven: 0 }, async (some) => {
    const jobs = (await target.queue.findRefs(some, false)).filter(({ state }) => state === "dead");
    const { redriven, refused } = await redriveListed(target, jobs);
    return {
      counts: { redriven: redriven.length },
      refused: refused.map(({ job, reason }) => ({ queue: target.queue.name, id: shownId(job.id), reason })),
      stale: without(some, [...redriven, ...refused.map(({ job }) => job)]),
    };
  });
}

/** Acts on the runs of these refs that still match the filter. */
export function actOnRunRefs(
  target: FullTarget,
  action: BulkAction,
  filter: RunFilter,
  refs: readonly string[],
): Promise<RefResult & { readonly changed: number }> {
  const cancellation = new Cancellation();
  return inSteps(target, refs, RUNS_PER_STEP, { changed: 0 }, async (some, mostRuns) => {
    const tried = some.slice(0, mostRuns);
    const places = tried.flatMap((ref) => placeOfRef(ref) ?? []);
    const entries = (await runsAt(target, places, filter)).filter(({ state }) =>
      ACTS_ON[action].includes(state),
    );
    const found = entries.map((entry) => ({ target, entry }));
    const { changed, refused } = await actOnFound(found, action, filter, cancellation);
    const named = entries.map(({ place }) => ({ ref: refOfPlace(place) }));
    return { counts: { changed }, refused, stale: without(tried, named), left: some.slice(tried.length) };
  });
}

/**
 * Takes steps of `size` refs while the invocation has requests and time for them, and adds up their counts.
 *
 * @param step gets the number of runs that it may change.
 */
async function inSteps<Counts extends Record<string, number>>(
  { broker, platform }: FullTarget,
  refs: readonly string[],
  size: number,
  none: Counts,
  step: (refs: readonly string[], mostRuns: number) => Promise<Step<Counts>>,
): Promise<RefResult & Counts> {
  const requestLimit = broker.requests + platform.limits.requests;
  const lastRequest = broker.requests + SHARE_OF_REQUESTS * platform.limits.requests;
  const endsAt = platform.wallNow() + PAGE_MS;
  const totals: Record<string, number> = { ...none };
  const [left, refused, stale] = [[...new Set(refs)], [] as BulkRefusal[], [] as string[]];
  while (left.length > 0) {
    const before = broker.requests;
    const affordable = Math.floor((lastRequest - before) / REQUESTS_PER_RUN);
    // A ref does not show its job's size. On Redis, two jobs of 1 MB take a request.
    const some = left.splice(0, Math.min(size, requestLimit - before));
    const done = await step(some, Math.max(1, Math.min(RUNS_PER_STEP, affordable)));
    for (const [name, count] of Object.entries(done.counts)) totals[name] = (totals[name] ?? 0) + count;
    left.unshift(...(done.left ?? []));
    refused.push(...done.refused);
    stale.push(...done.stale);
    const cost = broker.requests - before;
    if (broker.requests + cost > lastRequest || platform.wallNow() >= endsAt) break;
  }
  return { ...(totals as Counts), refused, stale, left };
}

function without(refs: readonly string[], jobs: readonly Pick<PeekedJob, "ref">[]): string[] {
  const taken = new Set(jobs.map(({ ref }) => ref));
  return refs.filter((ref) => !taken.has(ref));
}
