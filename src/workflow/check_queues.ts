/**
 * Replays the runs of queues against a worker, and groups those that do not fit by their reason. Also finds
 * the jobs that began with `job.step`, which no worker continues.
 *
 * @module
 */

import { type Broker, type BrokerQueue, isFullQueue, type JobState } from "../broker.ts";
import type { WorkerDefinition, WorkerQueue } from "../define/worker.ts";
import { notSupported } from "../errors.ts";
import { UnreadableJournalError } from "../job/journal_faults.ts";
import { hasJobSteps, isRun } from "../job/saved.ts";
import { shownId } from "../names.ts";
import type { Platform } from "../platform.ts";
import { journalOf, type Misfit, misfitOf, type SavedJournal } from "./check.ts";
import { Journal } from "./journal/journal.ts";

/** Listed twice, because a run may move to a state whose list was just read. */
const UNFINISHED: readonly JobState[] = ["held", "delayed", "ready", "held", "delayed", "ready"];
/** The number of runs that are read at the same time. */
const AT_ONCE = 8;

const FITS = "fits";
const NO_HANDLER: Misfit = { effect: "blocked", reason: "The worker has no handler for this queue" };
const JOB_STEPS: Misfit = {
  effect: "deadLetter",
  reason: "These jobs began with job.step, which Eddy no longer has. Finish them under Eddy 0.11 first",
};

export interface StoredRun {
  readonly id: string;
  /** Returns `"job.step"` for a job that began with that, and undefined if it has no journal or is gone. */
  read(): Promise<SavedJournal | "job.step" | undefined>;
}

export interface StoredQueue {
  readonly name: string;
  /** Returns the runs of a state, and the number of jobs that the list had no room for. */
  list(state: JobState): Promise<{ runs: StoredRun[]; unlisted: number }>;
}

/** The runs of one queue that have the same reason. */
export interface Misfits extends Misfit {
  readonly queue: string;
  readonly ids: string[];
}

export interface CheckReport {
  /** The number of unfinished runs that were replayed. */
  checked: number;
  readonly problems: Misfits[];
  /** Failed runs and jobs that can go on now, but could not with this code. */
  readonly notes: Misfits[];
  /** The numbers of unfinished jobs that could not be listed. */
  readonly unchecked: { readonly queue: string; readonly jobs: number }[];
}

export async function checkQueues(
  queues: readonly StoredQueue[],
  worker: WorkerDefinition,
  platform: Platform,
): Promise<CheckReport> {
  const report: CheckReport = { checked: 0, problems: [], notes: [], unchecked: [] };
  for (const stored of queues) {
    const queue = stored.name;
    const own = worker.queues.find(({ handler }) => handler.queue.name === queue);
    const unfinished = new Map<string, StoredRun>();
    const unlisted = new Map<JobState, number>();
    for (const state of UNFINISHED) {
      const list = await stored.list(state);
      for (const run of list.runs) unfinished.set(run.id, run);
      unlisted.set(state, list.unlisted);
    }
    const jobs = [...unlisted.values()].reduce((sum, count) => sum + count);
    if (jobs > 0) report.unchecked.push({ queue, jobs });

    /** Adds the findings, and returns how many runs were replayed. */
    const check = async (runs: readonly StoredRun[], findings: Misfits[]): Promise<number> => {
      const byReason = new Map<string, Misfits>();
      let count = 0;
      for (let first = 0; first < runs.length; first += AT_ONCE) {
        const some = runs.slice(first, first + AT_ONCE);
        const verdicts = await Promise.all(some.map((run) => judge(run, own, platform)));
        for (const [index, verdict] of verdicts.entries()) {
          if (verdict !== undefined) count += 1;
          if (verdict === undefined || verdict === FITS) continue;
          const finding = byReason.get(verdict.reason) ?? { queue, ...verdict, ids: [] };
          if (finding.ids.push((some[index] as StoredRun).id) === 1) findings.push(finding);
          byReason.set(verdict.reason, finding);
        }
      }
      return count;
    };
    report.checked += await check([...unfinished.values()], report.problems);
    await check((await stored.list("dead")).runs, report.notes);
  }
  return report;
}

/** Returns undefined for a job with nothing to replay, and for a failed run that cannot be resumed anyway. */
async function judge(
  run: StoredRun,
  own: WorkerQueue | undefined,
  platform: Platform,
): Promise<Misfit | typeof FITS | undefined> {
  try {
    const saved = await run.read();
    if (saved === undefined) return undefined;
    if (saved === "job.step") return JOB_STEPS;
    const journal = new Journal(saved.entries);
    if (journal.isFinished && journal.whyNotResumable() !== undefined) return undefined;
    if (own === undefined) return NO_HANDLER;
    return (
      (await misfitOf(own.handler, saved, platform, platform.wallNow(), own.options.createContext)) ?? FITS
    );
  } catch (error) {
    if (error instanceof UnreadableJournalError) return { effect: "blocked", reason: error.reason };
    throw error;
  }
}

/** Returns the runs of one state at a broker. See {@linkcode StoredQueue.list}. */
export async function storedRuns(broker: Broker, queue: BrokerQueue, state: JobState): Promise<StoredRun[]> {
  if (!isFullQueue(queue)) throw notSupported(broker, "workflows", "");
  const jobs = await queue.peek(state, 1_000_000_000, { withBodies: false });
  const begun = jobs.filter((job) => isRun(job) || hasJobSteps(job));
  return begun.map(
    ({ id }): StoredRun => ({
      id: shownId(id),
      async read() {
        const job = await queue.find(id, state === "dead" ? [state] : ["held", "ready", "delayed"]);
        return job && ((await journalOf(queue, job)) ?? (hasJobSteps(job) ? "job.step" : undefined));
      },
    }),
  );
}
