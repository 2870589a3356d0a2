/**
 * The option `wake` of `createJobs`: asks the host for a drain whenever work is left that no running drain
 * will take.
 *
 * Only the earliest time is asked for, because the drain at that time asks for the next one. The invocations
 * of a Worker share this object, so none of them waits for a promise or a timer of another.
 *
 * @module
 */
import { supports } from "../../../src/broker.ts";
import type { OnError } from "../../../src/define/on_error.ts";
import { namedError } from "../../../src/define/on_error.ts";
import { describeThrown } from "../../../src/errors.ts";
import type { LogSink } from "../../../src/log.ts";
import type { DrainFunction } from "../../../src/partitions/drains.ts";
import type { Platform } from "../../../src/platform.ts";
import { settledWithin, sleep } from "../../../src/util/async.ts";
import type { DrainReport } from "../../../src/worker/drain/drain.ts";
import { ErrorReports } from "../../../src/worker/error_reports.ts";
import { withListener } from "../../../src/worker/listeners.ts";

/** An `onError` that enqueues causes the next failure. So it is called once in this many milliseconds. */
const QUIET_MS = 60_000;

export type WakeOption = (at: Date) => unknown;

const SECOND_MS = 1_000;
const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;
/** The caller has this long to start a drain itself, in milliseconds. */
const GRACE_MS = 100;
/** A wake-up may come this much before its time, in milliseconds. */
const EARLY_MS = 4_000;
/** The same during a backlog, where each drain would lose the difference. */
const BACKLOG_EARLY_MS = 1_500;
/** The time that a transaction gets to commit after its enqueue, in milliseconds. */
export const COMMIT_MS = 3_000;
/** The longest wait for `wake`, in milliseconds. Hosts leave at least this much after a drain. */
const WAIT_MS = 4_000;
/** The requests that a drain leaves for `wake`, if the platform limits them. */
const WAKE_REQUESTS = 2;

/** The broker of a partition. Undefined in an app without partitions. */
type Store = string | undefined;

interface Note {
  readonly dueAt: number;
  /** The host may have delivered earlier times already, and would drop them as duplicates. */
  readonly notBefore: number;
}

interface RunningDrain {
  readonly store: Store;
  readonly hasAllQueues: boolean;
  /** Its last sign of life, in Unix milliseconds. A host may kill a drain and keep the instance. */
  seenAt: number;
}

export class Waker {
  readonly #wake: WakeOption;
  readonly #failed: ReportWakeFailure;
  /** The times that the host was asked for. All times here are Unix milliseconds. */
  readonly #asked = new Set<number>();
  /** The earliest work in each broker that no drain has seen, and that the host was not asked for. */
  readonly #notes = new Map<Store, Note>();
  readonly #drains = new Set<RunningDrain>();

  constructor(wake: WakeOption, failed: ReportWakeFailure) {
    this.#wake = wake;
    this.#failed = failed;
  }

  /**
   * Call after a change that may have left work. Never rejects.
   *
   * @param waitUntil returns false if the host cannot wait after its response.
   */
  async changed(
    platform: Platform,
    store: Store,
    inMs: number,
    waitUntil: (work: Promise<unknown>) => boolean,
  ): Promise<void> {
    const now = platform.wallNow();
    const isAsked = this.#isAsked(wakeTime(now, now + inMs), now + SECOND_MS);
    const isDraining = this.#running(now).length > 0;
    if (isAsked && !isDraining) return;
    const isFirst = this.#note(store, now + inMs);
    if (isDraining && !isFirst) return;
    const asking = Promise.withResolvers<void>();
    const canWait = waitUntil(asking.promise);
    asking.resolve(
      canWait ? sleep(platform, GRACE_MS).then(() => this.flush(platform)) : this.flush(platform),
    );
    if (!canWait) await asking.promise;
  }

  /** Like `changed`, within a transaction. No drain sees that work before the commit. */
  async uncommitted(platform: Platform, inMs: number): Promise<void> {
    const now = platform.wallNow();
    await this.#ask(platform, now + Math.max(inMs, COMMIT_MS), now + COMMIT_MS);
  }

  /** Returns a drain that takes over the notes of its broker, and leaves one for the work after its end. */
  watching(drain: DrainFunction, store: Store): DrainFunction {
    return async (definition, deps, host) => {
      const { broker, platform, queues, budget } = deps;
      const hasAllQueues = definition.queues.every(
        ({ handler }) => queues?.includes(handler.queue.name) ?? true,
      );
      const own: RunningDrain = { store, hasAllQueues, seenAt: platform.wallNow() };
      // A drain polls all of its queues at its start, and after its last job.
      const takeNote = (): unknown => hasAllQueues && this.#notes.delete(store);
      let poll: (() => void) | undefined;
      let polledFor: object | undefined;
      const tick = (): void => {
        own.seenAt = platform.wallNow();
        const note = this.#notes.get(store);
        if (note !== undefined && note !== polledFor) poll?.();
        polledFor = note;
        void this.flush(platform);
        stopTicks = platform.setTimer(SECOND_MS, tick);
      };
      let stopTicks = platform.setTimer(SECOND_MS, tick);
      const mostRequests = Math.min(
        budget?.maxRequests ?? Infinity,
        platform.limits.requests - WAKE_REQUESTS,
      );
      // Other brokers may not know when their delayed or held jobs are due.
      const knowsDueTimes = supports(broker, "fenced");
      takeNote();
      this.#drains.add(own);
      try {
        const report = await drain(
          withListener(definition, ({ type }) => void (type === "finished" && takeNote())),
          mostRequests < Infinity ? { ...deps, budget: { ...budget, maxRequests: mostRequests } } : deps,
          {
            ...host,
            requestsAfter: WAKE_REQUESTS,
            ...(!knowsDueTimes && { countsLeft: true }),
            onStart(given) {
              poll = given;
              host.onStart?.(given);
            },
          },
        );
        this.drained(platform, store, report, { isBackground: host.isBackground, hasAllQueues });
        if (!knowsDueTimes && report.left !== 0 && report.stopped !== "paused") this.#retry(platform, store);
        return report;
      } finally {
        stopTicks();
        this.#drains.delete(own);
      }
    };
  }

  /** Notes the work that a drain has left. */
  drained(
    platform: Platform,
    store: Store,
    { nextDueMs, stopped, jobs, acked, dead, ms }: DrainReport,
    { isBackground = false, hasAllQueues = true }: Record<string, boolean | undefined> = {},
  ): void {
    const hasWorked = jobs + acked + dead > 0;
    // Its jobs may have enqueued others to the remaining queues.
    const inMs = hasWorked && !hasAllQueues ? 0 : nextDueMs;
    const isTooSmall = inMs === 0 && !hasWorked && (stopped === "requests" || stopped === "time");
    if (isTooSmall && !isBackground) this.#retry(platform, store);
    else if (inMs !== null) {
      const now = platform.wallNow();
      // A wake-up may have started this drain, and its time may still be ahead.
      const deliveredUntil = now - ms + (inMs === 0 ? BACKLOG_EARLY_MS : EARLY_MS);
      this.#note(store, now + inMs, isBackground ? 0 : deliveredUntil + 1);
    }
  }

  /** Waits for a drain, and then asks for the next one. */
  async after<T>(platform: Platform, store: Store, draining: Promise<T>): Promise<T> {
    try {
      return await draining;
    } catch (error) {
      this.#retry(platform, store);
      throw error;
    } finally {
      await this.flush(platform);
    }
  }

  /** Asks for the notes that no running drain will take. Never rejects. */
  async flush(platform: Platform): Promise<void> {
    const now = platform.wallNow();
    const drains = this.#running(now);
    const free = [...this.#notes].filter(
      ([store]) => !drains.some((one) => one.hasAllQueues && one.store === store),
    );
    for (const [store] of free) this.#notes.delete(store);
    // Otherwise the margin of a partition whose job is due tomorrow would put off another's backlog.
    const timeOf = ({ dueAt, notBefore }: Note): number => Math.max(dueAt, notBefore);
    const [first] = free.map(([, note]) => note).sort((a, b) => timeOf(a) - timeOf(b));
    if (first && first.dueAt < Infinity)
      await this.#ask(platform, first.dueAt, Math.max(first.notBefore, now + SECOND_MS));
  }

  #running(now: number): RunningDrain[] {
    return [...this.#drains].filter(({ seenAt }) => now - seenAt < 2 * SECOND_MS);
  }

  /** Returns true if the broker had no note. */
  #note(store: Store, at: number, notBefore = 0): boolean {
    const earlier = this.#notes.get(store);
    this.#notes.set(store, {
      dueAt: Math.min(at, earlier?.dueAt ?? at),
      notBefore: Math.max(notBefore, earlier?.notBefore ?? 0),
    });
    return earlier === undefined;
  }

  /** The next drain would probably do no better, so it waits for the full minute. */
  #retry(platform: Platform, store: Store): void {
    const notBefore = platform.wallNow() + EARLY_MS + 1;
    this.#note(store, roundUp(notBefore, MINUTE_MS), notBefore);
  }

  #isAsked(at: number, notBefore: number): boolean {
    return [...this.#asked].some((asked) => asked >= notBefore && asked <= at);
  }

  async #ask(platform: Platform, dueAt: number, notBefore: number): Promise<void> {
    const now = platform.wallNow();
    const at = wakeTime(now, Math.max(dueAt, notBefore));
    for (const asked of this.#asked) if (asked < now) this.#asked.delete(asked);
    if (this.#isAsked(at, notBefore)) return;
    this.#asked.add(at);
    let failure: { error: unknown } | undefined = {
      error: namedError("TimeoutError", `The option wake did not end within ${WAIT_MS} ms`),
    };
    const calling = (async () => this.#wake(new Date(at)))().then(
      () => (failure = undefined),
      (error) => (failure = { error }),
    );
    await settledWithin(platform, WAIT_MS, calling);
    if (failure === undefined) return;
    this.#asked.delete(at);
    await this.#failed(
      platform,
      "The option wake has failed. The jobs wait for the next drain",
      failure.error,
    );
  }
}

/**
 * Returns a whole second, so that instances agree on it. It is at least a second ahead, because a host that
 * has delivered this time already would drop it as a duplicate. Hosts limit delays, so it is at most two days
 * ahead.
 */
function wakeTime(now: number, dueAt: number): number {
  return Math.min(roundUp(Math.max(dueAt, now + SECOND_MS), SECOND_MS), roundUp(now + 1, DAY_MS) + DAY_MS);
}

function roundUp(at: number, stepMs: number): number {
  return Math.ceil(at / stepMs) * stepMs;
}

export type ReportWakeFailure = (platform: Platform, message: string, error: unknown) => Promise<void>;

/** Reports that a drain could not be asked for, by the option `wake` or by a poke. */
export function wakeFailures(log: LogSink, onError: OnError | undefined): ReportWakeFailure {
  let reportedAt = -Infinity;
  return async (platform, message, error) => {
    const now = platform.wallNow();
    log("error", message, { error: describeThrown(error) });
    if (onError === undefined || now < reportedAt + QUIET_MS) return;
    reportedAt = now;
    const errors = new ErrorReports({ onError, platform, log, inContext: await platform.emptyContext?.() });
    errors.report(error, { kind: "wake", isFinal: true });
    await errors.flush();
  };
}
