/**
 * Measures how much a handler call or a step was delayed, because its requests had to wait in Eddy. That time
 * does not count towards its timeout.
 *
 * The waits of requests that follow each other add up. Those of parallel requests do not, so a request that
 * hangs leads to a timeout even while others wait.
 *
 * @module
 */

/** A timeout that is almost over is checked this often while its requests wait, in milliseconds. */
const RECHECK_MS = 20;

interface TimedRequest {
  /** When the request would have been sent if nothing had ever waited. */
  readonly dueAt: number;
  sentAt: number | undefined;
}

export class WaitClock {
  /** Set once Eddy has stopped waiting for the call or step. Its open requests may then be aborted. */
  givenUp: { readonly at: number; readonly reason: Error } | undefined;
  readonly #inFlight = new Set<TimedRequest>();
  #waitedMs = 0;

  /** Call when a request is made. Set the result's `sentAt` when it leaves. */
  begin(now: number): TimedRequest {
    const request: TimedRequest = { dueAt: now - this.#waitedMs, sentAt: undefined };
    this.#inFlight.add(request);
    return request;
  }

  end(request: TimedRequest, now: number): void {
    this.#inFlight.delete(request);
    this.#waitedMs = Math.max(this.#waitedMs, (request.sentAt ?? now) - request.dueAt);
  }

  giveUp(reason: Error, at: number): void {
    this.givenUp = { at, reason };
  }

  /** Returns how much is left of a timeout that would have ended at `endsAt`, in milliseconds. */
  leftMs(endsAt: number, now: number): number {
    let least = this.#inFlight.size === 0 ? 0 : Number.POSITIVE_INFINITY;
    for (const { dueAt, sentAt = now } of this.#inFlight) least = Math.min(least, sentAt - dueAt);
    const leftMs = Math.min(endsAt, now) + Math.max(this.#waitedMs, least) - now;
    return leftMs < 1 ? 0 : Math.max(RECHECK_MS, leftMs);
  }
}
