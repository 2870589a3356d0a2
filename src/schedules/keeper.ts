/**
 * Carries out the schedules of one queue for a worker or a drain. It acts only when a claim's reply shows
 * that a record is due, or that the queue follows other declarations. Otherwise it makes no request.
 * A worker whose slots are all taken sends no claims, so a timer stands in for them.
 *
 * @module
 */
import type { BrokerQueue, Delivery, RecordSummary, Verdict } from "../broker.ts";
import type { ScheduleContext, ScheduleHost, ScheduleKeeper } from "../define/schedule.ts";
import type { CancelTimer } from "../platform.ts";
import { asError, brokerBackoffMs, ignoreRejection, withDeadline } from "../util/async.ts";
import { adopt } from "./adopt.ts";
import { Declarations, type Declared } from "./declarations.ts";
import { ScheduleStore, type Send } from "./store.ts";
import { type ScheduleLog, tickAll, tickUnlessPaused } from "./tick.ts";

/** Sends back a schedule that is stored as a job. */
export const LATER: Verdict = { kind: "retry", delayMs: 10_000, isFree: true };

/** A drain tries again at once, this often in all. Then it leaves the schedules to the next drain. */
const MOST_DRAIN_FAILURES = 3;

/** How often a worker without a free slot checks its schedules. Well below `LATE_MS`. */
const FULL_CHECK_MS = 15_000;

/** Ends the work when the worker stops or has no request left. */
class Stopped extends Error {}

export class Keeper implements ScheduleKeeper {
  readonly #context: ScheduleContext;
  readonly #timeoutMs: number;
  readonly #store: ScheduleStore;
  readonly #declarations: Declarations;
  readonly #claimedJobs: { readonly job: Delivery; readonly settle: (verdict: Verdict) => void }[] = [];
  #host: ScheduleHost | undefined;
  #failures = 0;
  /** When to go on after a failure, on the platform's clock. */
  #retryAt = Number.NEGATIVE_INFINITY;
  /** True once it has written. A drain's share for schedules applies from then on, so each gets somewhere. */
  #hasWritten = false;
  /** No known schedule is due before this time, on the platform's clock. */
  #dueAt = Infinity;
  #cancelCheck: CancelTimer | undefined;
  isBusy = false;
  isCutShort = false;

  /** @param wakes See `DeclarationsOptions`. */
  constructor(
    queue: BrokerQueue,
    declared: Declared,
    context: ScheduleContext,
    timeoutMs: number,
    wakes = false,
  ) {
    this.#context = context;
    this.#timeoutMs = timeoutMs;
    this.#store = new ScheduleStore(queue, context.platform, this.#send);
    this.#declarations = new Declarations(this.#store, declared, {
      phase: context.isRepeated ? "repeating" : "starting",
      wakes,
      onRemoved: (name) =>
        this.#log("info", "The schedule ends, because the worker no longer declares it", name),
    });
  }

  get isDone(): boolean {
    return !this.isBusy && !this.isCutShort && this.#failures === 0;
  }

  /** Stores the declarations now, unless the first claim has to show whether that is needed. */
  async declare(): Promise<void> {
    if (this.#declarations.needsManifest) await this.#declarations.sync();
  }

  adopt(job: Delivery, settle: (verdict: Verdict) => void): void {
    this.#claimedJobs.push({ job, settle });
  }

  claimed(records: RecordSummary | undefined, host: ScheduleHost): number {
    this.#host = host;
    this.#planCheck(host);
    if (this.isBusy) return Infinity;
    const { version, dueInMs = Infinity } = records ?? {};
    const { platform, budget } = this.#context;
    const needsSync = this.#declarations.notice(version);
    this.#dueAt = platform.now() + (needsSync ? 0 : dueInMs);
    if (!needsSync && dueInMs > 0 && this.#claimedJobs.length === 0)
      return budget ? dueInMs : Math.min(dueInMs, this.#declarations.syncAt - platform.wallNow());
    const pauseMs = this.#retryAt - platform.now();
    if (pauseMs > 0) {
      this.#sendBack();
      return pauseMs;
    }
    void this.#work(host, async () => {
      if (needsSync) await this.#declarations.sync(version === undefined);
      if (dueInMs === 0) await tickAll(this.#store, this.#log);
    });
    return Infinity;
  }

  close(): void {
    this.#cancelCheck?.();
  }

  #planCheck(host: ScheduleHost): void {
    const { platform, budget } = this.#context;
    // A drain needs its requests to renew leases. The next cron carries out the schedules.
    if (this.#cancelCheck !== undefined || budget?.isRemote || !host.hasJobs()) return;
    this.#cancelCheck = platform.setTimer(FULL_CHECK_MS, () => {
      this.#cancelCheck = undefined;
      if (host.isStopping()) return;
      this.#planCheck(host);
      if (!this.isBusy && host.isFull() && platform.now() >= Math.max(this.#dueAt, this.#retryAt))
        void this.#work(host, () => tickUnlessPaused(this.#store, this.#log));
    });
  }

  /** Never rejects. */
  async #work(host: ScheduleHost, work: () => Promise<void>): Promise<void> {
    this.isBusy = true;
    try {
      await work();
      while (this.#claimedJobs.length > 0) {
        const jobs = this.#claimedJobs.map(({ job }) => job);
        await adopt(this.#store, jobs, false);
        for (const { settle } of this.#claimedJobs.splice(0, jobs.length)) settle({ kind: "ack" });
      }
      this.#failures = 0;
    } catch (error) {
      this.#failed(host, asError(error));
    }
    this.isBusy = false;
    host.done();
  }

  #failed(host: ScheduleHost, error: Error): void {
    const { platform, budget } = this.#context;
    this.#sendBack();
    if (error instanceof Stopped) {
      this.isCutShort = true;
      this.#retryAt = Infinity;
      return;
    }
    this.#failures += 1;
    const pauseMs = budget ? 0 : brokerBackoffMs(this.#failures, platform.random());
    const givesUp = budget !== undefined && this.#failures >= MOST_DRAIN_FAILURES;
    this.#retryAt = givesUp ? Infinity : platform.now() + pauseMs;
    host.failed(error, givesUp ? undefined : pauseMs);
  }

  #sendBack(): void {
    for (const { settle } of this.#claimedJobs.splice(0)) settle(LATER);
  }

  readonly #send: Send = async (verb, call, requests = 1) => {
    const { platform, broker, budget } = this.#context;
    if (this.#host?.isStopping()) throw new Stopped();
    const isWrite = verb === "writeRecords";
    const canWait = !isWrite && (this.#hasWritten || verb === "find");
    this.#hasWritten ||= isWrite;
    // A read is of no use without a request for the write that follows.
    const release = budget?.reserveForSchedules(requests + (isWrite ? 0 : 1), canWait);
    if (budget !== undefined && release === undefined) throw new Stopped();
    try {
      return await withDeadline(platform, this.#timeoutMs * requests, broker.name, verb, call());
    } finally {
      release?.();
    }
  };

  readonly #log: ScheduleLog = (level, message, schedule) => {
    ignoreRejection(this.#context.log?.(level, message, { queue: this.#store.queue.name, schedule }));
  };
}
