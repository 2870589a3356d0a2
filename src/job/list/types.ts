/**
 * The list of runs as callers see it. The dashboard imports this file too. Times are Unix milliseconds.
 *
 * @module
 */
import type { NotUndone } from "../../define/failed_job.ts";
import { groupByError } from "../error_groups.ts";
import type { Status } from "../status.ts";

/** A run must match all fields. Texts must be equal. */
export interface RunFilter {
  /** The name of one workflow's queue. Default: all. */
  readonly queue?: string | undefined;
  readonly state?: Status | undefined;
  readonly tag?: string | undefined;
  readonly key?: string | undefined;
  /**
   * The call that the run has failed in, is blocked at, or retries. `send` also matches `send #2`. With the
   * state `waiting` or `sleeping`, the call at which it waits.
   */
  readonly step?: string | undefined;
  /** Only runs that have ended with work that was not undone. */
  readonly notUndone?: true | undefined;
  /** A run's `error`, or that of a group, in which `…` stands for a number or an id. */
  readonly error?: string | undefined;
  /** Only runs that were enqueued or restarted at this time or later. */
  readonly since?: number | undefined;
  /** Only runs that were enqueued or restarted before this time. */
  readonly until?: number | undefined;
}

/** A job must match all fields. */
export interface JobFilter {
  /** A part of its id, key or error. */
  readonly search?: string | undefined;
  /** Its whole key. */
  readonly key?: string | undefined;
  /** The root cause of its error, or that of a group, in which `…` stands for a number or an id. */
  readonly error?: string | undefined;
}

/** Selects retries as a list of jobs or of runs does. Only runs can match the fields of runs. */
export type RetryFilter = JobFilter & Pick<RunFilter, "tag" | "step" | "since" | "until">;

export interface ListedRun {
  readonly queue: string;
  readonly id: string;
  /** Names this run until it is restarted, even if other runs have its id. */
  readonly ref: string;
  readonly state: Status;
  /** When it was enqueued, or last restarted. */
  readonly enqueuedAt: number;
  /** When it got this state. Less than a second of running does not count as a change. */
  readonly changedAt: number;
  readonly tags: readonly string[];
  readonly key?: string | undefined;
  /** The call that it has failed in, is blocked at, retries or waits at. */
  readonly step?: string | undefined;
  /** The beginning of the root cause of that call's error, or of the reason why the run is blocked. */
  readonly error?: string | undefined;
  /** When the call that it retries or has failed in first failed. */
  readonly failingSince?: number | undefined;
  /** The first call whose work may remain. `find` has all. */
  readonly notUndone?: NotUndone | undefined;
  /** Set for a failed run that `resume` would refuse, as after an undo. `find` has the reason. */
  readonly cannotResume?: true | undefined;
  /** Set if another run has invoked it. A bulk restart refuses such a run. */
  readonly isChild?: true | undefined;
}

export interface RunPage {
  /** Newest first. */
  readonly runs: readonly ListedRun[];
  /** Set if more runs may match. Pass it on with the same filter. */
  readonly cursor?: string | undefined;
}

const UNFINISHED: readonly Status[] = ["ready", "delayed", "running", "sleeping", "waiting", "retrying"];

/** The states of the runs that each action changes. It leaves other runs out. */
export const ACTS_ON: Readonly<Record<BulkAction, readonly Status[]>> = {
  cancel: [...UNFINISHED, "paused", "blocked"],
  pause: UNFINISHED,
  resume: ["paused", "blocked", "failed"],
  redrive: ["failed"],
  restart: ["blocked", "done", "failed", "cancelled"],
  delete: ["failed"],
};

export type BulkAction = "cancel" | "pause" | "resume" | "redrive" | "restart" | "delete";

/** True if a run's state fits the action, but the action would refuse it. */
export function refuses(action: BulkAction, { cannotResume, isChild }: ListedRun): boolean {
  return (action === "restart" ? isChild : action === "resume" && cannotResume) === true;
}

/** True for a cancel of all work of a key or a tag, in whatever state. It also ends their successors. */
export function isStop(action: BulkAction, filter: Omit<RunFilter, "queue" | "since" | "until">): boolean {
  const { key, tag, state, step, error, notUndone } = filter;
  return (
    action === "cancel" && (key ?? tag) !== undefined && (state ?? step ?? error ?? notUndone) === undefined
  );
}

/** True if routes and commands take plain jobs too, also in queues that the caller has not named. */
export function endsKey(action: BulkAction, filter: Omit<RunFilter, "queue" | "since" | "until">): boolean {
  return (
    filter.key !== undefined && filter.tag === undefined && (action === "delete" || isStop(action, filter))
  );
}

export interface BulkRefusal {
  readonly queue: string;
  readonly id: string;
  readonly reason: string;
}

export interface BulkResult {
  /** The number of runs that were changed, or were asked to change. */
  readonly changed: number;
  readonly refused: readonly BulkRefusal[];
  /** Set if a cancel by key or tag, or `retryNow`, has ended, and work may be left. Repeat the call. */
  readonly isIncomplete?: true | undefined;
}

export interface BulkPage extends BulkResult {
  /** Set if more runs may match. Pass it on with the same filter. */
  readonly cursor?: string | undefined;
}

/** The result of a call by refs, without its counts. */
export interface RefResult {
  readonly refused: readonly BulkRefusal[];
  /** The refs that name nothing any more, because their jobs have moved on. */
  readonly stale: readonly string[];
  /** The refs for which the call had no time or requests left. Send them again. */
  readonly left: readonly string[];
}

/** Adds a page to the result of the pages before it. */
export function withPage(
  all: BulkResult,
  { changed, refused, isIncomplete = all.isIncomplete }: BulkResult,
): BulkResult {
  return {
    changed: all.changed + changed,
    refused: [...all.refused, ...refused],
    ...(isIncomplete && { isIncomplete }),
  };
}

/** Asks for one page after the other, and joins their results. */
export async function allPages(ask: (cursor: string | undefined) => Promise<BulkPage>): Promise<BulkResult> {
  let page = await ask(undefined);
  let all = withPage({ changed: 0, refused: [] }, page);
  while (page.cursor !== undefined) {
    page = await ask(page.cursor);
    all = withPage(all, page);
  }
  return all;
}

/** Runs with the same state, step and error. These fields of a group are also the filter that finds them. */
interface FailureGroup extends Pick<ListedRun, "queue" | "state" | "step"> {
  /** The first line of the error, with `…` for each number or id in which the runs differ. */
  readonly error: string;
  readonly count: number;
}

export function hasEnded(state: Status): boolean {
  return state === "done" || state === "failed" || state === "cancelled";
}

/** The states of the runs that have a failing `step` or an `error`. */
export const FAILING = ["blocked", "retrying", "failed"] as const;

/** True if the `step` of a run in this state is the call at which it waits. */
export function isWaiting(state: Status | undefined): boolean {
  return state === "waiting" || state === "sleeping";
}

/** Returns a call's name without its index in a loop. */
export function withoutIndex(step: string): string {
  return step.replace(/ #\d+$/, "");
}

/** Groups the runs that have an error. The largest group comes first. */
export function groupFailures(runs: readonly ListedRun[]): FailureGroup[] {
  const failures = runs.flatMap(({ queue, state, step, error }) =>
    error === undefined ? [] : { queue, state, step: step && withoutIndex(step), error },
  );
  return groupByError(failures, ({ queue, state, step }) => [queue, state, step]).map(
    ({ error, members }) => ({
      ...members[0],
      error,
      count: members.length,
    }),
  );
}
