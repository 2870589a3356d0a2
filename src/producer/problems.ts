/**
 * Finds what is wrong in a queue, for the dashboard, the commands and the metrics.
 *
 * @module
 */
import { type BrokerQueue, isFullBroker, isFullQueue, type PeekedJob, type QueueSizes } from "../broker.ts";
import { NOT_UNDONE } from "../define/failed_job.ts";
import { BrokerError } from "../errors.ts";
import type { ControlTarget } from "../job/control_target.ts";
import { groupByError } from "../job/error_groups.ts";
import { type FAILING, hasEnded, type ListedRun, type RunFilter, withoutIndex } from "../job/list/types.ts";
import { readSaved } from "../job/saved.ts";
import { causeIn } from "../root_cause.ts";
import { listRuns } from "../workflow/list/list.ts";
import { maxListed } from "./job_pages.ts";

/** A check reads this many runs of each state. */
export const MAX_RUNS = 1_000;
/** It reads a tenth of the plain jobs that a call on many lists, because the dashboard repeats it. */
const SHARE_OF_JOBS = 0.1;
/** If none of a queue's jobs has failed lately, it looks for older retries among this many delayed ones. */
const FEW_JOBS = 200;
const PROBE = "list:probe";

export type ProblemKind = (typeof FAILING)[number] | "notUndone";

/** The actions that take up work which has ended, in the order in which to try them. */
export const REMEDIES = ["redrive", "resume", "restart", "parent", "delete"] as const;

/** `parent` means that a child can only go on with its parent. */
export type Remedy = (typeof REMEDIES)[number];

/** Runs or jobs with the same step and cause. */
export interface Problem {
  readonly kind: ProblemKind;
  /** False for plain jobs, which are not in the list of runs. */
  readonly isOfRuns: boolean;
  readonly step?: string | undefined;
  /** The first line of the root cause, with `…` for each number or id in which they differ. */
  readonly error: string;
  /** The actions that they need. Empty if they go on by themselves. */
  readonly remedies: readonly Remedy[];
  readonly count: number;
  /** True if there may be more, because only the newest were read. */
  readonly hasMore: boolean;
  /** When the first of them failed, in Unix milliseconds. */
  readonly since: number;
}

export interface Problems {
  /** The largest group comes first. */
  readonly problems: readonly Problem[];
  /** The kinds that the broker cannot list, or of which there were too many to read. */
  readonly unchecked: readonly ProblemKind[];
}

/** The problems of runs that the number of dead letters does not show. */
export const TROUBLES = ["retrying", "blocked", "notUndone"] as const;

/** Each count stops at 1,000. */
export type TroubledRuns = Readonly<Record<(typeof TROUBLES)[number], number>>;

type Finding = Omit<Problem, "count" | "remedies"> & { readonly remedy: Remedy | undefined };

const FILTERS: Readonly<Record<ProblemKind, RunFilter>> = {
  notUndone: { notUndone: true },
  blocked: { state: "blocked" },
  retrying: { state: "retrying" },
  failed: { state: "failed" },
};

function mayHaveRuns({ broker, isWorkflow }: ControlTarget): boolean {
  return isWorkflow !== false && isFullBroker(broker);
}

/** False if the sizes show that a queue has no such work. */
function mayHave(kind: ProblemKind, sizes: QueueSizes | null): boolean {
  if (sizes === null || kind === "notUndone") return true;
  return (kind === "failed" ? sizes.dead : sizes.ready + sizes.delayed + sizes.held) > 0;
}

/** @param isSuspected returns false for a kind that needs no request, because it has never happened. */
export async function troubledRuns(
  target: ControlTarget,
  sizes: QueueSizes | null,
  isSuspected: (kind: keyof TroubledRuns) => boolean = () => true,
): Promise<{ readonly runs?: TroubledRuns }> {
  if (!mayHaveRuns(target)) return {};
  const count = async (kind: keyof TroubledRuns): Promise<number> =>
    mayHave(kind, sizes) && isSuspected(kind)
      ? (await listRuns([target], FILTERS[kind], { limit: MAX_RUNS })).runs.length
      : 0;
  const [retrying = 0, blocked = 0, notUndone = 0] = await Promise.all(TROUBLES.map(count));
  return retrying + blocked + notUndone === 0 ? {} : { runs: { retrying, blocked, notUndone } };
}

/** @param hasRetried is false if no job is known to have failed lately. Delayed ones are then no concern. */
export async function problemsOf(
  target: ControlTarget,
  sizes: QueueSizes | null,
  hasRetried: boolean,
): Promise<Problems> {
  const unchecked = new Set<ProblemKind>();
  const ofRuns = async (kind: ProblemKind): Promise<Finding[]> => {
    const { runs, cursor } = await listRuns([target], FILTERS[kind], { limit: MAX_RUNS });
    if (cursor !== undefined) unchecked.add(kind);
    return runs.map((run) => ({ ...findingOf(kind, run), hasMore: cursor !== undefined }));
  };
  const ofJobs = async (kind: "failed" | "retrying"): Promise<Finding[]> => {
    const state = kind === "failed" ? "dead" : "delayed";
    if (sizes?.[state] === 0) return [];
    const isSuspected = kind === "failed" || hasRetried;
    const limit = isSuspected ? maxListed(target) * SHARE_OF_JOBS : FEW_JOBS;
    const jobs = await target.queue.peek?.(state, limit, {
      withBodies: false,
      newestFirst: true,
      isSample: true,
    });
    const hasMore = jobs === undefined || jobs.length < (sizes?.[state] ?? 0);
    const found = (jobs ?? []).flatMap((job) => findingOfJob(kind, job, hasMore) ?? []);
    if (hasMore && (isSuspected || found.length > 0)) unchecked.add(kind);
    return found;
  };
  const kinds = (Object.keys(FILTERS) as ProblemKind[]).filter((kind) => mayHave(kind, sizes));
  const found = await Promise.all([
    ...(mayHaveRuns(target) ? kinds.map(ofRuns) : []),
    ...(target.isWorkflow ? [] : [ofJobs("failed"), ofJobs("retrying")]),
  ]);
  const groups = groupByError(found.flat(), ({ kind, isOfRuns, step }) => [kind, isOfRuns, step]);
  const problems = groups.map(({ error, members }): Problem => {
    const { remedy: _, ...first } = members[0];
    return {
      ...first,
      error,
      remedies: REMEDIES.filter((one) => members.some(({ remedy }) => remedy === one)),
      count: members.length,
      since: Math.min(...members.map(({ since }) => since)),
    };
  });
  return { problems, unchecked: [...unchecked] };
}

function findingOf(kind: ProblemKind, run: ListedRun): Omit<Finding, "hasMore"> {
  const left = kind === "notUndone" ? run.notUndone : undefined;
  const { step } = left ?? run;
  return {
    kind,
    isOfRuns: true,
    step: step && withoutIndex(step),
    error: left ? NOT_UNDONE[left.reason] : (run.error ?? ""),
    remedy: remedyOf(run),
    since: (!left && run.failingSince) || run.changedAt,
  };
}

function remedyOf({ state, cannotResume, isChild }: ListedRun): Remedy | undefined {
  if (state !== "failed") return hasEnded(state) ? "delete" : undefined;
  if (!cannotResume) return "resume";
  return isChild ? "parent" : "restart";
}

/** Returns undefined for a run, and for a job that waits without having failed. */
function findingOfJob(kind: ProblemKind, job: PeekedJob, hasMore: boolean): Finding | undefined {
  const { failure, failures, listing } = readSaved(job.saved);
  const text = kind === "failed" ? (job.error ?? "") : failure?.message;
  if (listing !== undefined || text === undefined) return undefined;
  const since = (failures?.[0] ?? failure)?.at ?? job.diedAt ?? job.enqueuedAt;
  const remedy = kind === "failed" ? "redrive" : undefined;
  return { kind, isOfRuns: false, error: causeIn(text), remedy, hasMore, since };
}

/** Writes a record and deletes it. Returns the broker's error, if there is one. */
export async function whyNoWrites(queue: BrokerQueue): Promise<string | undefined> {
  if (!isFullQueue(queue)) return undefined;
  try {
    // If another check has left the record, the first write changes nothing and the second removes it.
    await queue.writeRecords([{ name: PROBE, ifVersion: undefined, version: "1", value: "" }], []);
    await queue.writeRecords([{ name: PROBE, ifVersion: "1", version: "1", value: undefined }], []);
    return undefined;
  } catch (error) {
    if (error instanceof BrokerError) return error.message;
    throw error;
  }
}
