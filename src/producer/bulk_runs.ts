/**
 * Cancels, pauses, resumes, restarts or deletes the runs that match a filter, a page at a time.
 *
 * @module
 */

import type { PeekedJob } from "../broker.ts";
import {
  IdTakenError,
  InvalidOptionError,
  RunRefusedError,
  TooLargeError,
  UnknownJobError,
} from "../errors.ts";
import type { FullTarget } from "../job/control_target.ts";
import { isUndoJob } from "../job/enqueue/undo_jobs.ts";
import {
  ACTS_ON,
  type BulkAction,
  type BulkPage,
  type BulkRefusal,
  type BulkResult,
  type RunFilter,
} from "../job/list/types.ts";
import { findByRef, refOfPlace } from "../job/refs.ts";
import { readSaved } from "../job/saved.ts";
import { storedId } from "../names.ts";
import type { Cancellation } from "../workflow/cancellation.ts";
import { pauseRun, restartRun, resumeRun } from "../workflow/control.ts";
import { mayLag } from "../workflow/list/commits.ts";
import { type FoundRuns, findRuns, matches, type PageRequest } from "../workflow/list/list.ts";
import { placeOf, unlist } from "../workflow/list/outside_changes.ts";
import { REQUESTS_PER_RUN } from "../workflow/list/removal.ts";
import { cancelJob } from "./cancel.ts";
import { deleteFound } from "./delete.ts";

/** How far the clocks of a caller and of the producers may differ, in milliseconds. */
const CLOCK_SLACK_MS = 60_000;
/** The number of runs that are changed at the same time. */
export const RUNS_AT_ONCE = 8;

export const SPARED = "it follows from an undo. To stop it, cancel it by its id";

/** True if the action leaves this job alone, because a cancel must not take the refunds that it causes. */
export function isSpared(
  action: BulkAction,
  { key, tag }: RunFilter,
  job: Pick<PeekedJob, "headers">,
): boolean {
  return action === "cancel" && (key ?? tag) !== undefined && isUndoJob(job);
}

/** @throws {InvalidOptionError} if the filter is empty, or a restart could not be repeated safely. */
export async function actOnRuns(
  targets: readonly FullTarget[],
  action: BulkAction,
  filter: RunFilter,
  page: PageRequest,
  cancellation: Cancellation,
): Promise<BulkPage> {
  const { state, until } = filter;
  const states = ACTS_ON[action];
  const refuse = (why: string): never => {
    throw new InvalidOptionError(`Cannot ${action} these runs: ${why}`);
  };
  if (Object.values({ ...filter, queue: undefined }).every((value) => value === undefined))
    refuse("the filter selects all runs. If you mean that, set until");
  if (state !== undefined && !states.includes(state))
    refuse(`their state must be one of ${states.join(", ")}`);
  if (
    action === "restart" &&
    (until ?? Infinity) > (targets[0]?.platform.wallNow() ?? 8.64e15) + CLOCK_SLACK_MS
  )
    refuse("set until to now or earlier. Repeating the call with that time then restarts no run twice");
  const affordable = Math.floor((targets[0]?.platform.limits.requests ?? Infinity) / REQUESTS_PER_RUN);
  const limit = Math.max(1, Math.min(page.limit, affordable));
  const isWanted = ({ state }: FoundRuns["entry"]): boolean => states.includes(state);
  const { found, cursor } = await findRuns(targets, filter, { ...page, limit }, isWanted);
  return { ...(await actOnFound(found, action, filter, cancellation)), ...(cursor && { cursor }) };
}

/** Refuses each run that no longer matches the filter. */
export async function actOnFound(
  found: readonly FoundRuns[],
  action: BulkAction,
  filter: RunFilter,
  cancellation: Cancellation,
): Promise<BulkResult> {
  const refused: BulkRefusal[] = [];
  let changed = 0;
  for (let from = 0; from < found.length; from += RUNS_AT_ONCE) {
    const some = found.slice(from, from + RUNS_AT_ONCE);
    const outcomes = await Promise.allSettled(some.map((run) => act(action, filter, run, cancellation)));
    for (const [index, outcome] of outcomes.entries()) {
      const { target, entry } = some[index] as FoundRuns;
      if (outcome.status === "fulfilled") changed += Number(outcome.value);
      else
        refused.push({
          queue: target.queue.name,
          id: entry.id,
          reason: await reasonOf(outcome.reason, { target, entry }),
        });
    }
  }
  return { changed, refused };
}

/** Returns false if an earlier search has cancelled the run. */
async function act(
  action: BulkAction,
  filter: RunFilter,
  { target: given, entry }: FoundRuns,
  cancellation: Cancellation,
): Promise<boolean> {
  const { id, key, tags, place, version } = entry;
  const refusal = (why: string): Error => new RunRefusedError(id, action, why);
  const assertMeant = (job: PeekedJob): void => {
    if (place !== (placeOf(given.queue.name, job) ?? place))
      throw refusal("it was restarted, or another run has its id. Open it to see which");
    if (isSpared(action, filter, job)) throw refusal(SPARED);
    // Another caller has redriven it, and the list does not show that yet. Both would count the run.
    if (entry.state === "failed" && job.state !== "dead" && job.state !== "done")
      throw refusal("it has changed meanwhile");
    const { listing, run } = readSaved(job.saved);
    const isRunning = job.state === "held" && run !== undefined && mayLag(entry.state);
    const newer =
      listing && listing.version > version
        ? listing
        : isRunning && { place, version, state: "running" as const, changedAt: 0 };
    if (newer && (action === "restart" || !matches({ ...newer, id, key, tags }, filter, 0)))
      throw refusal("it has changed meanwhile");
  };
  const target = { ...given, assertMeant };
  // Otherwise the child could run twice: its parent may be restarted too, and then starts a new child.
  if (action === "restart" && entry.isChild)
    throw refusal("it is a child. Restart its parent, or this run alone");
  if (action === "cancel") {
    const { was, run } = await cancelJob(target, id, cancellation);
    if (run === "cancelled" && cancellation.isRepeat) return false;
    if (was === undefined) throw new UnknownJobError(target.queue.name, id);
    if (was === "done" || was === "dead") throw refusal("it has ended");
  } else if (action === "delete") {
    const job = await findByRef(target.queue, storedId(id), refOfPlace(place));
    if (job?.state === "dead") assertMeant(job);
    if (job?.state !== "dead" || !(await deleteFound(target, job))) throw refusal("it has changed meanwhile");
  } else if (action === "restart") await restartRun(target, id, {}, filter.until);
  else await (action === "pause" ? pauseRun : resumeRun)(target, id);
  return true;
}

/** Returns why a run was refused. Rethrows any other error, such as a failure of the broker. */
async function reasonOf(error: unknown, { target, entry }: FoundRuns): Promise<string> {
  if (error instanceof IdTakenError) return "a job of another key has its id";
  if (error instanceof RunRefusedError || error instanceof TooLargeError)
    return error.message.slice(error.message.indexOf(`${entry.id}: `) + entry.id.length + 2);
  if (!(error instanceof UnknownJobError)) throw error;
  // A new entry stays. Without transactions a run is listed before it is stored, so it may yet arrive.
  const mayArrive = entry.version === 0 && target.platform.wallNow() - entry.changedAt < CLOCK_SLACK_MS;
  if (!mayArrive) await unlist(target.queue, [entry]);
  return "it is gone";
}
