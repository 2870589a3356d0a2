/**
 * The alarm of a Durable Object. An object has only one, and each change is a write that Cloudflare bills, so
 * it is changed only when the time changes, or when it is overdue: Cloudflare can delay or lose an alarm.
 *
 * @module
 */
import type { CancelTimer, Platform } from "../../../../src/platform.ts";
import type { AlarmStorage } from "../../types.ts";

/**
 * How soon the runtime wakes an object that was ended in the middle of a drain, in milliseconds. This may be
 * short, because an alarm waits while the last one is still being handled.
 */
export const BACKSTOP_MS = 1_000;
/**
 * An alarm that is this late is set again, in milliseconds. The time doubles until one goes off, because each
 * new alarm replaces one that may only be slow.
 */
const OVERDUE_MS = { first: 2_000, most: 128_000 } as const;

type Clock = Pick<Platform, "wallNow" | "setTimer">;

export class ObjectAlarm {
  readonly #storage: AlarmStorage;
  readonly #failed: (error: unknown) => void;
  readonly #clock: Clock;
  readonly #latest: () => number;
  /**
   * Unix milliseconds. `null` if no alarm is set, `undefined` if the object has just started and does not
   * know.
   */
  #at: number | null | undefined;
  /** When the last alarm's event ended, in Unix milliseconds. `Infinity` while it lasts. */
  #handledAt = 0;
  #overdueMs: number = OVERDUE_MS.first;
  #cancelWatch: CancelTimer | undefined;

  /**
   * @param failed is called if the storage refuses a change. The runtime then restarts the object.
   * @param latest returns when other work of the object needs the alarm. It is never set to a later time.
   */
  constructor(
    storage: AlarmStorage,
    failed: (error: unknown) => void,
    clock: Clock,
    latest: () => number = () => Number.POSITIVE_INFINITY,
  ) {
    this.#clock = clock;
    this.#latest = latest;
    this.#storage = storage;
    this.#failed = failed;
  }

  /** Call when the object starts, so that its first call does not write the stored alarm again. */
  recall(): void {
    this.#storage.getAlarm().then((stored) => {
      // The runtime may have given up on an alarm in the past.
      if (this.#at === undefined && stored !== null && stored > this.#clock.wallNow()) this.#at = stored;
    }, this.#failed);
  }

  /** Call when the alarm has gone off, with all the work of its event. */
  async during(work: () => Promise<void>): Promise<void> {
    this.#at = null;
    this.#handledAt = Number.POSITIVE_INFINITY;
    this.#overdueMs = OVERDUE_MS.first;
    try {
      await work();
    } finally {
      this.#handledAt = this.#clock.wallNow();
      this.#watch();
    }
  }

  /** Sets the alarm to this time, in Unix milliseconds. */
  set(wantedAt: number): void {
    // The runtime can mistake an alarm for now for the one that it is handling, and drop it.
    const soonest = this.#clock.wallNow() + 1;
    const at = Math.max(soonest, Math.min(wantedAt, this.#latest()));
    if (typeof this.#at !== "number" || Math.max(soonest, this.#at) !== at) {
      this.#at = at;
      this.#storage.setAlarm(at).catch(this.#failed);
    }
    this.#watch();
  }

  /** Sets the alarm to `at` unless it is already set to an earlier time, or at most `slackMs` later. */
  setBy(at: number, slackMs = 0): void {
    if (typeof this.#at !== "number" || at + slackMs < this.#at) this.set(at);
    else this.#watch();
  }

  /** Like `setBy`, but also keeps an alarm that was set by `enqueueSync`, or before a restart. */
  bringForward(at: number): void {
    const known = this.#at;
    this.#storage
      .getAlarm()
      .then((stored) => {
        // `set` may have been called meanwhile.
        if (this.#at === known) this.#at = stored;
        this.setBy(at);
      })
      .catch(this.#failed);
  }

  clear(): void {
    if (this.#latest() < Number.POSITIVE_INFINITY) return this.set(this.#latest());
    if (this.#at === null) return;
    this.#at = null;
    this.#cancelWatch?.();
    this.#storage.deleteAlarm().catch(this.#failed);
  }

  /** Sets the alarm again once it is overdue. Only a near one gets a timer, which keeps the object awake. */
  #watch(): void {
    const now = this.#clock.wallNow();
    const dueAt = Math.max(this.#at ?? Number.POSITIVE_INFINITY, this.#handledAt);
    this.#cancelWatch?.();
    if (dueAt > now + BACKSTOP_MS) return;
    const leftMs = dueAt + this.#overdueMs - now;
    if (leftMs > 0) {
      this.#cancelWatch = this.#clock.setTimer(leftMs, () => this.#watch());
      return;
    }
    this.#overdueMs = Math.min(2 * this.#overdueMs, OVERDUE_MS.most);
    this.#at = undefined;
    this.set(now);
  }
}
