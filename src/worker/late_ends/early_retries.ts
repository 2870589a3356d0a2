/**
 * Brings a retry forward when a timed-out handler ends after all. The retry was put off until the end of the
 * lease, so that two attempts do not overlap. If anything fails here, it stays so.
 *
 * @module
 */
import { isFullQueue, type Verdict } from "../../broker.ts";
import type { JobView } from "../../loop/views.ts";
import { isSameJob, type SideRequestDeps, type SideRequests } from "./side_requests.ts";

/** A retry that is due within this time is not worth two requests, in milliseconds. */
const LEAST_GAIN_MS = 1_000;

/** Times are on the platform's clock. */
interface PutOffRetry {
  /** When its backoff ends. */
  readonly earliestAt: number;
  /** When the broker makes the job ready by itself, at the earliest. */
  readonly dueAt: number;
  /** Resolves when the handler has ended. */
  readonly ended: Promise<void>;
}

export class EarlyRetries {
  readonly #deps: SideRequestDeps;
  readonly #requests: SideRequests;
  /** The retries that the broker has not confirmed yet. */
  readonly #unsettled = new Map<JobView, PutOffRetry>();

  constructor(deps: SideRequestDeps, requests: SideRequests) {
    this.#deps = deps;
    this.#requests = requests;
  }

  add(job: JobView, retry: PutOffRetry): void {
    this.#unsettled.set(job, retry);
  }

  /** See `Runner.onJobGone`. */
  left(job: JobView, verdict: Verdict | undefined): void {
    const retry = this.#unsettled.size > 0 ? this.#unsettled.get(job) : undefined;
    if (retry === undefined) return;
    this.#unsettled.delete(job);
    if (verdict?.kind !== "retry") return;
    void retry.ended.then(() =>
      this.#requests.after(retry.earliestAt - this.#deps.platform.now(), () => this.#makeReady(job, retry)),
    );
  }

  async #makeReady({ delivery }: JobView, { dueAt }: PutOffRetry): Promise<void> {
    const { platform, queue, state } = this.#deps;
    const isWorthwhile = (): boolean => dueAt - platform.now() > LEAST_GAIN_MS;
    if (!isWorthwhile() || !isFullQueue(queue)) return;
    const found = await this.#requests.send("find", () => queue.find(delivery.id, ["delayed"]));
    // Somebody may have run the job meanwhile. It then waits for the handler of that attempt.
    if (!found || !isSameJob(delivery, found) || found.attempts > delivery.attempt || !isWorthwhile()) return;
    await this.#requests.send("runNow", () => queue.runNow(delivery.id));
    state.worker.pollAgain(state.name);
  }
}
