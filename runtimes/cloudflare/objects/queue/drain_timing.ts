/**
 * Decides when the object of a queue drains it, and when the runtime has to wake the object.
 *
 * An enqueue or the alarm starts a round, which drains the queues that are due. Only one round is in flight
 * at a time. The alarm is always set:
 * - a little ahead during a round, so that the runtime wakes an object that was ended in the middle. A round
 *   that a call began then continues in the alarm's event. A short one has ended before, which saves a write.
 * - to the next due time after a round, if there is one.
 *
 * Each change of the alarm is a billed write. So short rounds that follow each other share one alarm, which
 * is further ahead and only moves to an earlier time. If such a round lasts, it calls for the alarm at once.
 *
 * @module
 */
import type { DrainReport } from "../../../../src/worker/drain/drain.ts";
import { BACKSTOP_MS, type ObjectAlarm } from "../shared/alarm.ts";
import { goesOn } from "../shared/pauses.ts";

interface ObjectDrainsOptions {
  readonly alarm: ObjectAlarm;
  /** Unix milliseconds. */
  readonly wallNow: () => number;
  /**
   * Returns how many milliseconds after `now` each queue is due. Queues without jobs are left out. `isWoken`
   * is true at the start of a round.
   */
  readonly dueMs: (now: number, isWoken?: boolean) => ReadonlyMap<string, number>;
  /** Drains the named queues. */
  readonly drain: (queues: readonly string[]) => Promise<DrainReport>;
  /** Called when a drain failed, with the pause before the next one. */
  readonly failed: (error: unknown, retryInMs: number) => void;
}

/** The first and the longest pause after a drain that failed, in milliseconds. */
const RETRY_MS = { first: 1_000, most: 60_000 } as const;
/** The pause after a round that found no job although one was due, in milliseconds. */
const NOTHING_FOUND_MS = 1_000;
/** How far ahead a shared alarm is set, and how soon a round must follow to share it, in milliseconds. */
const SHARED_ALARM_MS = 10_000;

export class ObjectDrains {
  readonly #options: ObjectDrainsOptions;
  #running: Promise<void> | undefined;
  #failures = 0;
  /** When a call last began a round that was short, in Unix milliseconds. So a crash loop never shares. */
  #shortRoundAt = Number.NEGATIVE_INFINITY;
  #isSharing = false;
  /** The queues of the last drain, if it found jobs. */
  #busyQueues: readonly string[] = [];

  constructor(options: ObjectDrainsOptions) {
    this.#options = options;
  }

  /**
   * Call when a job may have become due. Starts a round now, or sets the alarm for it. Does not wait, and
   * never throws.
   */
  touched(): void {
    if (this.#running !== undefined) return;
    const { alarm, wallNow, dueMs, failed } = this.#options;
    // A second reading of the clock could move the alarm by a millisecond, which is a billed write.
    const now = wallNow();
    // After a failure, no round starts before the pause is over.
    let soonest = this.#retryMs();
    try {
      soonest = Math.max(soonest, Math.min(...dueMs(now).values()));
    } catch (error) {
      soonest = RETRY_MS.first;
      failed(error, soonest);
    }
    if (soonest === Number.POSITIVE_INFINITY) return;
    if (soonest > 0) alarm.setBy(now + soonest);
    else this.#beginForCall(now);
  }

  /**
   * Call before a job of this queue is made ready. If short rounds of it follow each other, starts the next
   * one now and returns true. Its first claim can then share the call's transaction.
   */
  beginAhead(queue: string): boolean {
    const now = this.#options.wallNow();
    const isBusy = now - this.#shortRoundAt < SHARED_ALARM_MS && this.#busyQueues.includes(queue);
    if (this.#running !== undefined || this.#failures > 0 || !isBusy) return false;
    this.#beginForCall(now, queue);
    return true;
  }

  #beginForCall(now: number, expected?: string): void {
    const { alarm, wallNow } = this.#options;
    this.#isSharing = now - this.#shortRoundAt < SHARED_ALARM_MS;
    this.#shortRoundAt = now;
    if (!this.#isSharing) return void this.#begin();
    const timer = setTimeout(() => alarm.setBy(wallNow()), BACKSTOP_MS);
    void this.#begin(expected).finally(() => clearTimeout(timer));
  }

  /**
   * Call when the alarm has gone off. Resolves when the work is done, or the drain's time is used up. Never
   * rejects.
   */
  alarmed(): Promise<void> {
    this.#isSharing = false;
    if (this.#running !== undefined) {
      this.#shortRoundAt = Number.NEGATIVE_INFINITY;
      this.#setBackstop();
    }
    return this.#begin();
  }

  #setBackstop(): void {
    const { alarm, wallNow } = this.#options;
    if (this.#isSharing) alarm.setBy(wallNow() + SHARED_ALARM_MS);
    else alarm.set(wallNow() + BACKSTOP_MS);
  }

  #begin(expected?: string): Promise<void> {
    this.#running ??= this.#round(expected).finally(() => {
      this.#running = undefined;
    });
    return this.#running;
  }

  async #round(expected: string | undefined): Promise<void> {
    const { alarm, wallNow, failed } = this.#options;
    let at: number | undefined;
    try {
      at = await this.#work(expected);
      this.#failures = 0;
    } catch (error) {
      this.#failures += 1;
      at = wallNow() + this.#retryMs();
      failed(error, this.#retryMs());
    }
    if (this.#isSharing && this.#failures === 0) alarm.setBy(at ?? wallNow() + SHARED_ALARM_MS);
    else if (at === undefined) alarm.clear();
    else alarm.set(at);
  }

  /**
   * Drains once, because an alarm has time for one drain. Returns the Unix time at which the next event has
   * to continue, if at all.
   *
   * @param expected is a queue to drain although it is not due yet.
   */
  async #work(expected: string | undefined): Promise<number | undefined> {
    const { dueMs, drain, wallNow } = this.#options;
    let readAt = wallNow();
    let due = dueMs(readAt, true);
    const now = [...due].filter(([, ms]) => ms === 0).map(([name]) => name);
    const queues = expected === undefined || now.includes(expected) ? now : [...now, expected];
    let foundNothing = false;
    if (queues.length > 0) {
      this.#setBackstop();
      const report = await drain(queues);
      const hasFound = report.jobs + report.acked + report.dead + report.released > 0;
      this.#busyQueues = hasFound ? queues : [];
      if (goesOn(report)) return wallNow();
      foundNothing = !hasFound && now.length > 0;
      readAt = wallNow();
      due = dueMs(readAt);
    }
    if (due.size === 0) return undefined;
    const soonest = Math.min(...due.values());
    return readAt + (soonest === 0 && foundNothing ? NOTHING_FOUND_MS : soonest);
  }

  #retryMs(): number {
    if (this.#failures === 0) return 0;
    return Math.min(RETRY_MS.most, RETRY_MS.first * 2 ** (this.#failures - 1));
  }
}
