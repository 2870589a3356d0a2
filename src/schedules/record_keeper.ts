/**
 * Handles the due records of one queue, beside its consumer. It makes no request unless a claim's reply shows
 * that one is due. This class knows those of runs and paused keys. `keeper.ts` adds schedules.
 *
 * @module
 */
import type { FullQueue, RecordPage, RecordSummary } from "../broker.ts";
import type { ScheduleContext, ScheduleHost, ScheduleKeeper } from "../define/schedule.ts";
import { TRIM_RECORD } from "../job/dead_letters.ts";
import { tendBlockers } from "../job/paused_keys/blockers.ts";
import { asError, brokerBackoffMs, ignoreRejection, type Send, withDeadline } from "../util/async.ts";
import { isOfRuns, sweepDue } from "../workflow/sweep.ts";

export const UNKNOWN_SCHEDULE =
  "The queue has a schedule, but this worker has none. Pass schedules: schedules() to createJobs. If no app needs the schedule, remove it with `eddy schedules`";

/** Milliseconds to wait when only unknown schedules are due, since they stay due. */
const UNKNOWN_PAUSE_MS = 60_000;

/** A bounded drain tries again at once, this often in all. Then it leaves the records to the next drain. */
const MAX_DRAIN_FAILURES = 3;

/** A drain sweeps at most this many times between two claims. */
const MAX_DRAIN_SWEEPS = 25;

/** Ends the work when the worker stops or has no request left. */
class Stopped extends Error {}

export class RecordKeeper implements ScheduleKeeper {
  readonly #queue: FullQueue;
  readonly #timeoutMs: number;
  #host: ScheduleHost | undefined;
  #failures = 0;
  /** A drain limits the requests for records only after the first write, so that it makes progress. */
  #hasWritten = false;
  protected readonly context: ScheduleContext;
  /** When to go on after a failure, on the platform's clock. */
  protected retryAt: number = Number.NEGATIVE_INFINITY;
  isBusy = false;
  isCutShort = false;

  constructor(queue: FullQueue, context: ScheduleContext, timeoutMs: number) {
    this.#queue = queue;
    this.context = context;
    this.#timeoutMs = timeoutMs;
  }

  get isDone(): boolean {
    return !this.isBusy && !this.isCutShort && this.#failures === 0;
  }

  /** Needs no claim of its own, because pages can wait for the next poll. */
  claimed(records: RecordSummary | undefined, host: ScheduleHost): number {
    const { platform, log } = this.context;
    if (records?.dueInMs !== 0) host.caughtUp();
    if (records?.dueInMs !== 0 || this.isBusy || platform.now() < this.retryAt) return Infinity;
    void this.work(host, async () => {
      const due = await this.send("readRecords", () => this.#queue.readRecords({ kind: "due" }));
      await this.sweep(due);
      if (due.records.length === 0 || due.records.some(isOfRuns)) return;
      this.retryAt = platform.now() + UNKNOWN_PAUSE_MS;
      ignoreRejection(log?.("error", UNKNOWN_SCHEDULE, { queue: this.#queue.name }));
      const where = { kind: "schedule", queue: this.#queue.name, isFinal: true } as const;
      this.context.events?.errors?.report(new Error(UNKNOWN_SCHEDULE), where);
    });
    return Infinity;
  }

  resume(): void {
    if (this.isCutShort && this.#failures < MAX_DRAIN_FAILURES) this.retryAt = Number.NEGATIVE_INFINITY;
  }

  /** Never rejects. */
  protected async work(host: ScheduleHost, work: () => Promise<void>): Promise<void> {
    this.#host = host;
    this.isBusy = true;
    this.isCutShort = false;
    try {
      await work();
      this.#failures = 0;
      host.caughtUp();
    } catch (error) {
      this.#failed(host, asError(error));
    }
    this.isBusy = false;
    host.done();
  }

  #failed(host: ScheduleHost, error: Error): void {
    const { platform, budget } = this.context;
    if (error instanceof Stopped) {
      this.isCutShort = true;
      this.retryAt = Infinity;
      return;
    }
    this.#failures += 1;
    const isBounded = budget !== undefined && !budget.isLasting;
    const pauseMs = isBounded ? 0 : brokerBackoffMs(this.#failures, platform.random());
    const givesUp = isBounded && this.#failures >= MAX_DRAIN_FAILURES;
    this.retryAt = givesUp ? Infinity : platform.now() + pauseMs;
    host.failed(error, givesUp ? undefined : pauseMs);
  }

  /**
   * Handles the due records that are no schedules. Returns false after a conflict. A drain repeats this while
   * some stay due, because a single claim can bring more work than one sweep does.
   */
  protected readonly sweep = (first: RecordPage): Promise<boolean> =>
    this.#host?.serially(() => this.#sweep(first)) ?? this.#sweep(first);

  async #sweep(first: RecordPage): Promise<boolean> {
    const { platform, log, budget } = this.context;
    const [queue, send, keepDoneMs] = [this.#queue, this.send, this.#host?.keepDoneMs];
    const dropped = (id: string, message: string): void => this.#host?.dropped(id, message);
    for (let [due, sweeps] = [first, 1]; ; sweeps += 1) {
      const deps = { queue, send, platform, now: platform.wallNow(), keepDoneMs, log, dropped };
      if (!(await tendBlockers(deps, due.records))) return false;
      const hasMoreDead = await this.#host?.trimDead(queue, send, due.records);
      if (!(await sweepDue(deps, due))) return false;
      await this.#host?.sweepEnds(queue, send, due.records);
      const mayHaveMore = hasMoreDead || due.records.some((one) => isOfRuns(one) && one.name !== TRIM_RECORD);
      if (budget === undefined || !mayHaveMore || sweeps === MAX_DRAIN_SWEEPS) return true;
      due = await send("readRecords", () => queue.readRecords({ kind: "due" }));
    }
  }

  protected readonly send: Send = async (verb, call, requests = 1) => {
    const { platform, broker, budget } = this.context;
    if (this.#host?.isStopping()) throw new Stopped();
    const isWrite = verb === "writeRecords";
    // A read is of no use without a request for the write that follows.
    const reserved = requests + (isWrite ? 0 : 1);
    const canWait = !isWrite && (this.#hasWritten || verb === "find") && !this.#host?.goesFirst(reserved);
    this.#hasWritten ||= isWrite || verb === "changeRefs";
    const release = budget?.reserveForSchedules(reserved, canWait);
    if (budget !== undefined && release === undefined) throw new Stopped();
    try {
      return await withDeadline(platform, this.#timeoutMs * requests, broker.name, verb, call());
    } finally {
      release?.();
    }
  };
}
