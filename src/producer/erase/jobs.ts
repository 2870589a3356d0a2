/**
 * Deletes a key's jobs of one state, a page at a time. Spares those that must go on.
 *
 * @module
 */
import type { JobState, PeekedJob } from "../../broker.ts";
import { toText } from "../../define/body.ts";
import type { FullTarget } from "../../job/control_target.ts";
import { isUndoJob } from "../../job/enqueue/undo_jobs.ts";
import { pagesOfRun } from "../../job/pages.ts";
import { readSaved } from "../../job/saved.ts";
import { parentOf } from "../../job/waits/answers.ts";
import { shownId } from "../../names.ts";
import { directly, RUNS_PER_WRITE } from "../../workflow/list/outside_changes.ts";
import { deleteListed, REQUESTS_PER_RUN } from "../../workflow/list/removal.ts";
import { mayBeRun } from "../cancel.ts";
import { belongsTo, findOwned, isAlert } from "./ownership.ts";
import { type Erasure, pageRequests, REQUESTS_FOR_PAGES, type StepResult } from "./step.ts";

const JOBS_PER_PAGE = 200;

const KEPT = {
  running: "the run has not ended. A worker or a drain has to finish its cancel",
  blocked: "the run is blocked, so its undos cannot run. Deploy code that matches it, or delete it by its id",
  failedUndo: "an undo of the run has failed. Resume the run, or delete it by its id",
  undoJob: "it follows from an undo, so it must succeed first. To drop it, delete it by its id",
  alert:
    "the alert names work that was not undone, so it must succeed first. To drop it, delete it by its id",
  noRecord: "the broker has no record of it, so it cannot be deleted before it has run",
} as const;

/** @param place is the number of jobs that earlier pages have kept. Those stay at the front. */
export async function eraseJobs(
  erasure: Erasure,
  target: FullTarget,
  state: JobState,
  place: string,
): Promise<StepResult> {
  const passed = Number(place);
  const { jobs: found, isUnsure } = await findOwned(target, state, erasure.key, passed + JOBS_PER_PAGE);
  const jobs = await withWholeAlerts(target, affordable(target, found.slice(passed)));
  const areNeeded = await Promise.all(jobs.map(neededJobs(erasure, target)));
  const kept = jobs.flatMap((job) => {
    const reason = whyKept(target, job);
    return reason === undefined ? [] : { queue: target.queue.name, id: shownId(job.id), reason };
  });
  const doomed = jobs.filter((job, at) => !areNeeded[at] && whyKept(target, job) === undefined);
  const atOnce = doomed.some((job) => mayBeRun(target, job)) ? RUNS_PER_WRITE : JOBS_PER_PAGE;
  // From last to first, because deleting the first job of a key would let the second one run.
  const deleted = await deleteListed(target, doomed.toReversed(), directly, () => atOnce);
  const hasMore = found.length === passed + JOBS_PER_PAGE || passed + jobs.length < found.length;
  return {
    erased: deleted.length,
    kept,
    hasMet: jobs.length > 0 || isUnsure,
    mayEndSoon: kept.length > 0 && state !== "dead",
    next: hasMore ? String(passed + jobs.length - deleted.length) : undefined,
  };
}

/** Returns the first jobs that one page has the requests for. */
function affordable(target: FullTarget, jobs: readonly PeekedJob[]): readonly PeekedJob[] {
  let left = pageRequests(target);
  const end = jobs.findIndex((job) => {
    if (left <= 0) return true;
    if (mayBeRun(target, job)) left -= REQUESTS_PER_RUN / RUNS_PER_WRITE;
    if (parentOf(job) !== undefined) left -= 1;
    if (hasPages(job)) left -= REQUESTS_FOR_PAGES;
    return false;
  });
  return end < 0 ? jobs : jobs.slice(0, end);
}

function hasPages({ saved }: PeekedJob): boolean {
  return [...pagesOfRun(readSaved(saved)).values()].some((pages) => pages > 0);
}

/**
 * Returns the jobs with the whole bodies of alerts, because `notUndone` lies beyond the part that was read.
 * An alert that has moved on stays as it was found.
 */
async function withWholeAlerts({ queue }: FullTarget, jobs: readonly PeekedJob[]): Promise<PeekedJob[]> {
  const refs = jobs.filter(isAlert).flatMap(({ ref }) => ref ?? []);
  const whole = refs.length > 0 ? await queue.findRefs(refs, true) : [];
  return jobs.map((job) => whole.find(({ ref }) => ref === job.ref) ?? job);
}

function whyKept(target: FullTarget, job: PeekedJob): string | undefined {
  if (job.state === "done") return undefined;
  if (isUndoJob(job)) return KEPT.undoJob;
  if (isAlert(job) && namesNotUndone(job)) return KEPT.alert;
  if (job.state === "dead" && readSaved(job.saved).hasFailedUndo) return KEPT.failedUndo;
  if (job.state !== "dead" && mayBeRun(target, job))
    return readSaved(job.saved).status === "blocked" ? KEPT.blocked : KEPT.running;
  return job.cannotCancel ? KEPT.noRecord : undefined;
}

function namesNotUndone({ body }: PeekedJob): boolean {
  try {
    return JSON.parse(toText(body)).notUndone !== undefined;
  } catch {
    // Its body is cut because it has moved on. Its ref then deletes nothing.
    return false;
  }
}

/** Returns a test for the jobs that must stay because a kept run needs them. It looks up each run once. */
function neededJobs({ key, targets }: Erasure, own: FullTarget): (job: PeekedJob) => Promise<boolean> {
  const lookups = new Map<string, Promise<boolean>>();
  const lookUp = async (name: string, id: string): Promise<boolean> => {
    const target = targets.find(({ queue }) => queue.name === name);
    const run = await target?.queue.find(id);
    return run !== undefined && belongsTo(key)(run) && whyKept(target as FullTarget, run) !== undefined;
  };
  const isKept = (name: string, id: string): Promise<boolean> => {
    const lookup = lookups.get(`${name}|${id}`) ?? lookUp(name, id);
    lookups.set(`${name}|${id}`, lookup);
    return lookup;
  };
  return async (job) => {
    // The parent's undo may need the child's result.
    const parent = parentOf(job);
    if (parent !== undefined && (await isKept(parent.queue, parent.id))) return true;
    // A restarted run shares its pages with the record of its earlier end.
    return job.state === "done" && hasPages(job) && (await isKept(own.queue.name, job.id));
  };
}
