/**
 * Lets the requests of a process share one drain, so that a burst keeps to the handlers' `concurrency`.
 *
 * The host keeps the instance alive while any request waits. So the drain lasts until the latest of their
 * deadlines, and only the request with that deadline waits for it.
 *
 * @module
 */

import type { HostOptions } from "../../../src/worker/drain/drain.ts";

type OnStart = NonNullable<HostOptions["onStart"]>;

/** A request that had to wait starts no drain with less time than this, in milliseconds. */
const LEAST_MS = 250;

export class BackgroundDrains {
  readonly #now: () => number;
  #running: Promise<unknown> | undefined;
  #poll: Parameters<OnStart>[0] | undefined;
  /** True if a request came after the running drain began. */
  #wasJoined = false;
  /** The request that waits. */
  #owner: { readonly endsAt: number; readonly leave: () => void } | undefined;

  constructor(now: () => number) {
    this.#now = now;
  }

  /**
   * Drains within `maxMs` from now. A running drain may be about to end, so another one follows it.
   *
   * @param drain runs a drain with this request's options.
   */
  async request(maxMs: number, drain: (maxMs: number, onStart: OnStart) => Promise<unknown>): Promise<void> {
    const endsAt = this.#now() + maxMs;
    if (this.#running !== undefined) {
      this.#wasJoined = true;
      this.#poll?.(endsAt);
      if (endsAt < (this.#owner?.endsAt ?? 0)) return;
    }
    const { promise: replaced, resolve: leave } = Promise.withResolvers<void>();
    const owner = { endsAt, leave };
    this.#owner?.leave();
    this.#owner = owner;
    let leftMs = maxMs;
    do {
      if (this.#running === undefined) {
        this.#wasJoined = false;
        this.#running = drain(leftMs, this.#onStart).finally(() => {
          this.#running = undefined;
          this.#poll = undefined;
        });
      }
      await Promise.race([this.#running, replaced]);
      leftMs = Math.floor(endsAt - this.#now());
    } while (this.#owner === owner && this.#wasJoined && leftMs >= LEAST_MS);
  }

  readonly #onStart: OnStart = (poll) => {
    this.#poll = poll;
    if (this.#wasJoined) poll(this.#owner?.endsAt);
  };
}
