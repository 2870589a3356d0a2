/**
 * The alarm of a Durable Object. An object has only one, and each change is a write that Cloudflare bills, so
 * it is changed only when the time changes.
 *
 * @module
 */
import type { AlarmStorage } from "../types.ts";

/**
 * How soon the runtime wakes an object that was ended in the middle of a drain, in milliseconds. This may be
 * short, because an alarm waits while the last one is still being handled.
 */
export const BACKSTOP_MS = 1_000;

export class ObjectAlarm {
  readonly #storage: AlarmStorage;
  readonly #failed: (error: unknown) => void;
  readonly #wallNow: () => number;
  readonly #latest: () => number;
  /**
   * Unix milliseconds. `null` if no alarm is set, `undefined` if the object has just started and does not
   * know.
   */
  #at: number | null | undefined;

  /**
   * @param failed is called if the storage refuses a change. The runtime then restarts the object.
   * @param latest returns when other work of the object needs the alarm. It is never set to a later time.
   */
  constructor(
    storage: AlarmStorage,
    failed: (error: unknown) => void,
    wallNow: () => number,
    latest: () => number = () => Number.POSITIVE_INFINITY,
  ) {
    this.#wallNow = wallNow;
    this.#latest = latest;
    this.#storage = storage;
    this.#failed = failed;
  }

  /** Call when the object starts, so that its first call does not write the stored alarm again. */
  recall(): void {
    this.#storage.getAlarm().then((stored) => {
      // The runtime may have given up on an alarm in the past.
      if (this.#at === undefined && stored !== null && stored > this.#wallNow()) this.#at = stored;
    }, this.#failed);
  }

  /** Call when the alarm has gone off. */
  fired(): void {
    this.#at = null;
  }

  /** Sets the alarm to this time, in Unix milliseconds. */
  set(wantedAt: number): void {
    const at = Math.min(wantedAt, this.#latest());
    if (this.#at === at) return;
    this.#at = at;
    this.#storage.setAlarm(at).catch(this.#failed);
  }

  /** Sets the alarm to `at` unless it is already set to an earlier time, or at most `slackMs` later. */
  setBy(at: number, slackMs = 0): void {
    if (typeof this.#at !== "number" || at + slackMs < this.#at) this.set(at);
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
    this.#storage.deleteAlarm().catch(this.#failed);
  }
}
