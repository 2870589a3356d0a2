/**
 * The limits of a lasting drain. Its host renews them, as a Durable Object does with each event.
 *
 * Such a drain does not end for lack of requests. A handler's request waits for the renewal. So does the
 * start of a job with hidden requests (job_costs.ts), because those cannot be held back.
 *
 * @module
 */
import type { Platform } from "../../platform.ts";
import type { QueueState } from "../queue_state.ts";
import type { JobCosts } from "./job_costs.ts";

/** A host's count of the requests since its last renewal, with those of the broker and of earlier drains. */
export interface SharedRequests {
  readonly used: number;
  spend(requests: number): void;
}

export interface LimitRenewal {
  /** Set if the broker takes requests. The host then makes the broker's calls wait for a renewal. */
  readonly shared?: SharedRequests;
  /** Asks for new limits of requests and processor time. Resolves when they apply. */
  renew(): Promise<void>;
  /** The host calls this at each renewal, also if nobody asked for it. */
  onRenewed: (() => void) | undefined;
}

export interface RenewingPlatform extends Platform {
  readonly renewal?: LimitRenewal;
}

/** After more refusals by the platform, the drain ends. The next one runs a job alone, to see if it fits. */
const MAX_REFUSALS = 3;

export class RenewedLimits {
  /** The jobs that were claimed before the last renewal. */
  jobsBeforeRenewal = 0;
  /** True while the drain waits for a renewal that it has asked for. */
  awaitsRenewal = false;
  readonly #host: LimitRenewal;
  readonly #maxRequests: number;
  /** The requests since the last renewal, with the hidden ones of running jobs. */
  #usedRequests = 0;
  /** True if a renewal would make room. */
  #hasSpent = false;
  #refusals = 0;
  #isRefused = false;

  constructor(host: LimitRenewal, maxRequests: number) {
    this.#host = host;
    this.#maxRequests = maxRequests;
  }

  /** True if the broker needs the renewals too. Without them, running jobs would lose their leases. */
  get isShared(): boolean {
    return this.#host.shared !== undefined;
  }

  /** False if the drain has to end like any other. */
  get canContinue(): boolean {
    return this.isShared || this.#refusals <= MAX_REFUSALS;
  }

  /** Call with a handler's request, and with 0 when a job has ended. */
  spend(requests: number): void {
    this.reserve(requests);
    this.#hasSpent = true;
  }

  /** Call with the hidden requests of jobs that start. A renewal frees them only after those have ended. */
  reserve(requests: number): void {
    this.#usedRequests += requests;
    this.#host.shared?.spend(requests);
  }

  /** Call when the platform has refused a request. */
  noteRefusal(): void {
    if (!this.#isRefused) this.#refusals += 1;
    this.#isRefused = true;
    this.#hasSpent = true;
  }

  lacksRequests(requests: number): boolean {
    return this.#isRefused || this.#exceedsLimit(this.#host.shared?.used ?? this.#usedRequests, requests);
  }

  /** False if a renewal would make no room, not even for these requests. */
  wouldMakeRoom(requests: number = Number.POSITIVE_INFINITY): boolean {
    return this.#hasSpent || !this.#exceedsLimit(this.#usedRequests, requests);
  }

  /** Asks for a renewal. Resolves when it has come. */
  askHost(): Promise<void> {
    this.awaitsRenewal = true;
    return this.#host.renew();
  }

  #exceedsLimit(used: number, requests: number): boolean {
    return requests > 0 && used + requests > this.#maxRequests;
  }

  noteRenewal(queues: readonly QueueState[], costsOf: (queue: QueueState) => JobCosts): void {
    this.#usedRequests = 0;
    this.awaitsRenewal = false;
    this.jobsBeforeRenewal = 0;
    this.#hasSpent = false;
    this.#isRefused = false;
    for (const queue of queues) {
      const costs = costsOf(queue);
      this.jobsBeforeRenewal += queue.takenJobs;
      for (const { held } of queue.calls.all()) this.reserve(costs.hiddenPerJob * held.length);
      if (queue.stoppedTaking === "requests") costs.needsWholeBudget = false;
      if (queue.stoppedTaking === "requests" || queue.stoppedTaking === "jobs")
        queue.stoppedTaking = undefined;
    }
  }
}
