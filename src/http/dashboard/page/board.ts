/**
 * Turns replies of the API into the figures that the pages show.
 *
 * @module
 */
import type { QueueStats } from "../../../worker/events.ts";
import type { QueueReport } from "../../monitoring/queue_reports.ts";
import type { History, Queue, QueueHistory } from "./api.ts";
import { count, counted, firstLine, waiting } from "./format.ts";

/** The counters of all queues at one time. */
export interface Sample {
  /** Milliseconds of the page's clock. */
  readonly at: number;
  readonly stats: ReadonlyMap<string, QueueStats>;
}

/** A rate is the plain count in this window. Scaling up a shorter time would show one job as 3.9 a minute. */
const WINDOW_MS = 60_000;

/** Adds the counters of a reply to the samples, and forgets those that are too old. */
export function addSample(samples: readonly Sample[], queues: readonly Queue[], at: number): Sample[] {
  const stats = new Map(queues.flatMap((one) => (one.stats === null ? [] : [[one.queue, one.stats]])));
  // Also drops samples from the future, which appear when the clock is set back.
  return [...samples.filter((sample) => sample.at < at && at - sample.at <= WINDOW_MS), { at, stats }];
}

type Failure = "retried" | "dead" | "failedSteps";

/** Returns a queue's failed attempts. A run usually fails with a failed step, which must not count twice. */
function failuresOf(countOf: (name: Failure) => number): number {
  return Math.max(countOf("retried") + countOf("dead"), countOf("failedSteps"));
}

/** Adds up the failed attempts of queues, minute by minute. */
export function failedAttempts(queues: readonly QueueHistory[]): number[] {
  return (queues[0]?.done ?? []).map((_, minute) =>
    total(queues.map((own) => failuresOf((name) => own[name]?.[minute] ?? 0))),
  );
}

/** A queue's work per minute. */
interface Rates {
  readonly done: number;
  /** Attempts that failed, of jobs or of steps. */
  readonly failed: number;
}

/** Returns a queue's rates. They are too low until the samples of one worker cover a minute. */
export function ratesOf(samples: readonly Sample[], queue: string): Rates | undefined {
  const last = samples.at(-1);
  const to = last?.stats.get(queue);
  if (last === undefined || to === undefined) return undefined;
  // Skips the samples from before a worker's restart, which resets its counters to 0.
  const first = samples.find(({ stats }) => (stats.get(queue)?.claims ?? Infinity) <= to.claims);
  const from = first?.stats.get(queue);
  if (first === last || from === undefined) return undefined;
  const added = (name: "acked" | "expired" | Failure) => Math.max(0, to[name] - from[name]);
  return { done: Math.max(0, added("acked") - added("expired")), failed: failuresOf(added) };
}

/** Returns the counts of a minute of the history: -1 for the current one, and -2 for the last whole one. */
function minuteOf(own: QueueHistory | undefined, index: number): Rates | undefined {
  const done = own?.done.at(index);
  return done === undefined ? undefined : { done, failed: failuresOf((name) => own?.[name]?.at(index) ?? 0) };
}

function ofAllWorkers({ activity }: Queue): Rates | undefined {
  const { donePerMinute: done = 0, failedPerMinute = 0, failedStepsPerMinute = 0 } = activity ?? {};
  return activity && { done, failed: Math.max(failedPerMinute, failedStepsPerMinute) };
}

/** Each source misses some workers or some seconds, so the highest count is the closest. */
function highest(...sources: readonly (Rates | undefined)[]): Rates | undefined {
  const known = sources.filter((rates) => rates !== undefined);
  const most = (name: keyof Rates) => Math.max(...known.map((rates) => rates[name]));
  return known.length === 0 ? undefined : { done: most("done"), failed: most("failed") };
}

/** After so long without a job, in milliseconds, the counts of the last whole minute are no rate any more. */
export const SILENT_MS = 60_000;
/** A schedule counts as overdue once it has been due for this long, in milliseconds. */
export const OVERDUE_MS = 10_000;

type ReportedQueue = Queue & Pick<QueueReport, "idleMs" | "recordOverdueMs">;

/** True if a schedule of the queue may be overdue. The due record may also be Eddy's own upkeep. */
export function mayBeOverdue({ sizes, recordOverdueMs = 0 }: ReportedQueue): boolean {
  return recordOverdueMs >= OVERDUE_MS && !sizes?.paused;
}

/** A queue with its figures. */
export interface BoardQueue extends ReportedQueue {
  readonly rates: Rates | undefined;
  readonly history: QueueHistory | undefined;
  /** How long the jobs of the last minute waited, on average, in milliseconds. */
  readonly waitedMs: number | undefined;
  /** The average time of a job, in milliseconds. */
  readonly jobMs: number | undefined;
  /** For how long the job that runs next has waited, in milliseconds. */
  readonly oldestMs: number | undefined;
}

export interface Board {
  /** When the queues were read, in Unix milliseconds. */
  readonly at: number;
  readonly queues: readonly BoardQueue[];
  /** Undefined if the store keeps none, and no worker runs beside the app. */
  readonly history: History | undefined;
  /** Why queues that the worker does not declare may be missing. */
  readonly searchError?: string | undefined;
  readonly drains: History["drains"];
  readonly notKeptBy: History["notKeptBy"];
  /** The last drain of any queue. It may be one that `drains` lacks. */
  readonly lastDrain: Queue["lastDrain"];
}

/** Joins what is known of the queues. */
export function boardOf(
  queues: readonly ReportedQueue[],
  samples: readonly Sample[],
  history: History | undefined,
  now: number,
): Board {
  return {
    at: now,
    history: history?.queues.length === 0 ? undefined : history,
    drains: history?.drains ?? [],
    notKeptBy: history?.notKeptBy,
    lastDrain: queues.flatMap(({ lastDrain }) => lastDrain ?? []).sort((a, b) => b.at - a.at)[0],
    queues: queues.map((one) => {
      const own = history?.queues.find(({ queue }) => queue === one.queue);
      const oldestAt = one.sizes?.oldestAt;
      const sampled = ratesOf(samples, one.queue);
      const rates = highest(sampled, minuteOf(own, -2), minuteOf(own, -1), ofAllWorkers(one));
      const isSilent = (one.idleMs ?? 0) >= SILENT_MS;
      return {
        ...one,
        rates: isSilent ? rates && (sampled ?? { done: 0, failed: 0 }) : rates,
        jobMs: one.activity?.runMs ?? one.stats?.averageMs,
        history: own,
        waitedMs: own?.waitMs.at(-1) ?? own?.waitMs.at(-2) ?? undefined,
        oldestMs: oldestAt === undefined ? undefined : Math.max(0, now - oldestAt),
      };
    }),
  };
}

type Column = keyof Omit<QueueHistory, "queue">;

/** Adds up columns over queues, minute by minute. Null where no queue has a value. */
export function summed(queues: readonly QueueHistory[], ...columns: readonly Column[]): (number | null)[] {
  const all = queues.flatMap((queue) => columns.map((column) => queue[column] ?? []));
  return Array.from({ length: all[0]?.length ?? 0 }, (_, minute) =>
    all.reduce<number | null>((sum, values) => {
      const value = values[minute] ?? null;
      return value === null ? sum : (sum ?? 0) + value;
    }, null),
  );
}

/** Returns where the values without neighbours are. A line would not show them. */
export function isolated(values: ArrayLike<number | null | undefined>): number[] {
  const has = (i: number) => (values[i] ?? null) !== null;
  return Array.from(values, (_, i) => i).filter((i) => has(i) && !has(i - 1) && !has(i + 1));
}

/** Divides two columns, minute by minute. Null where there is nothing to divide by. */
export function quotient(a: readonly (number | null)[], b: readonly (number | null)[]): (number | null)[] {
  return a.map((value, minute) => (value === null || !b[minute] ? null : value / b[minute]));
}

/** Adds up a column, or the end of one. */
export function total(values: readonly (number | null)[]): number {
  return values.reduce<number>((sum, value) => sum + (value ?? 0), 0);
}

/** Returns the requests for each job over the whole history. Undefined if no job was done. */
export function requestsPerJob(queues: readonly QueueHistory[]): number | undefined {
  const done = total(summed(queues, "done"));
  return done === 0 ? undefined : total(summed(queues, "claims", "renewals")) / done;
}

/** A queue that a person should look at, and why. */
interface Concern {
  readonly queue: string;
  readonly reasons: readonly string[];
  /** Where to look. */
  readonly state: "dead" | undefined;
}

/** A queue is a concern if this share of its recent attempts failed, unless it had only a few. */
const FAILING_SHARE = 0.2;
const FAILING_MINUTES = 10;
const LEAST_ATTEMPTS = 10;

/** Returns a text such as `12 errors and 30 done in 10 min`. Undefined if few attempts failed. */
function failingOf(own: QueueHistory | undefined): string | undefined {
  if (own === undefined) return undefined;
  const done = total(own.done.slice(-FAILING_MINUTES));
  const failed = failuresOf((name) => total(own[name]?.slice(-FAILING_MINUTES) ?? []));
  if (done + failed < LEAST_ATTEMPTS || failed / (done + failed) < FAILING_SHARE) return undefined;
  return `${counted(failed, "error")} and ${count(done)} done in ${FAILING_MINUTES} min`;
}

/** Returns the queues that a person should look at, the most urgent first. */
export function concernsOf(queues: readonly BoardQueue[]): readonly Concern[] {
  const concerns = queues.flatMap(({ queue, sizes, history, error }) => {
    const { dead = 0, ready = 0, paused = false } = sizes ?? {};
    const reasons: string[] = error === undefined ? [] : [`could not be read: ${firstLine(error, 500)}`];
    if (paused) reasons.push(ready === 0 ? "paused" : `paused, ${waiting(ready, "job")}`);
    const failing = failingOf(history);
    if (failing !== undefined) reasons.push(failing);
    const urgency = reasons.length * 1e9 + dead;
    if (dead > 0) reasons.push(counted(dead, "failed job"));
    return reasons.length === 0
      ? []
      : [{ queue, reasons, urgency, state: dead > 0 ? ("dead" as const) : undefined }];
  });
  return concerns.sort((a, b) => b.urgency - a.urgency);
}
