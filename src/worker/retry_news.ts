/**
 * Tells the other workers of the retries and sleeps that a stopping worker leaves behind. A delayed retry wakes
 * nobody, because its own worker knows when it is due. The others would find it only with their next poll.
 *
 * @module
 */
import { isFullQueue, supports, type Verdict } from "../broker.ts";
import { NEVER } from "../loop/times.ts";
import type { HandlerRunnerDeps } from "./handlers.ts";

/** A drain keeps two more requests for its last notes. */
const DRAIN_REQUESTS = 3;

export class RetryNews {
  readonly #deps: HandlerRunnerDeps;
  #hasNews = false;
  #sending: Promise<unknown> = Promise.resolve();

  constructor(deps: HandlerRunnerDeps) {
    this.#deps = deps;
  }

  /** Call when the broker has confirmed a verdict. */
  note(verdict: Verdict): void {
    const { worker, options } = this.#deps.state;
    // A longer delay needs no wake, because every worker polls before it has ended.
    if (verdict.kind !== "retry" || verdict.delayMs > options.safetyPollMs) return;
    this.#hasNews = true;
    // A stopping worker reports at once, because its slowest job may delay the close beyond this retry.
    if (worker.phase !== "running" && !worker.isDrain) this.#wakeOthers();
  }

  /** Call when a worker begins to stop, and when a worker or a drain closes. Never rejects. */
  async tell(): Promise<void> {
    const { state, budget } = this.#deps;
    // A lasting drain wakes nobody, because its host sets an alarm for later work.
    const mayTell =
      budget === undefined || (budget.kind === "bounded" && budget.requests.has(DRAIN_REQUESTS));
    // A full claim's reply does not say when the next job is due, and `retryAt` knew only the first retry.
    const mayBeLeft = state.claimSize.wasLastClaimFull || Math.min(state.retryAt, state.nextJobDueAt) < NEVER;
    if (mayTell && mayBeLeft) this.#wakeOthers();
    await this.#sending;
  }

  #wakeOthers(): void {
    const { queue, context, state } = this.#deps;
    if (!isFullQueue(queue) || !supports(context.broker, "wake") || state.can.longPoll) return;
    // A write wakes the watches. The retries of one reply share it, and if it fails, a poll still finds them.
    this.#sending = this.#sending.then(() => {
      if (!this.#hasNews) return;
      this.#hasNews = false;
      return queue.writeRecords([], []).catch(() => {});
    });
  }
}
