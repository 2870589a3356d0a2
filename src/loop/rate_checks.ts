/**
 * Asks the broker why a queue that seems empty has a due time. A drain waits if the reason is a rate limit.
 *
 * @module
 */
import type { BrokerQueue } from "../broker.ts";
import type { DrainBudget } from "./budget/budget.ts";
import type { Loop } from "./loop.ts";
import { mayHaveKeyRate, needsBacklogCheck, rateIntervalMs } from "./polling.ts";
import type { QueueState } from "./queue_state.ts";

export class RateChecks {
  readonly #loop: Loop;
  readonly #budget: DrainBudget;
  readonly #askedForKeyRates = new Set<QueueState>();

  constructor(loop: Loop, budget: DrainBudget) {
    this.#loop = loop;
    this.#budget = budget;
  }

  /** True if `askBroker` has a question to send. */
  get areDue(): boolean {
    const { queues } = this.#budget;
    return queues.some(needsBacklogCheck) || queues.some(this.#needsKeyRates);
  }

  askBroker(): void {
    const { queues } = this.#budget;
    for (const queue of queues.filter(needsBacklogCheck)) void this.#checkBacklog(queue);
    for (const queue of queues.filter(this.#needsKeyRates)) void this.#readKeyRates(queue);
  }

  /** True if the drain may be waiting for the rate of a single key, and has not asked yet. */
  readonly #needsKeyRates = (queue: QueueState): boolean =>
    queue.lastClaim === "drained" &&
    queue.takesJobs &&
    queue.holdsNoLease &&
    mayHaveKeyRate(queue) &&
    !this.#askedForKeyRates.has(queue) &&
    this.#budget.awaitsDueJob(queue) &&
    (queue.hadKeys || !this.#budget.waiting.waitsForDelay(queue.limits.leaseMs, queue.dueInMs));

  /** Never rejects. Without a reply, the jobs are left to the next drain. */
  async #readKeyRates(queue: QueueState): Promise<void> {
    this.#askedForKeyRates.add(queue);
    const limits = await this.#queueIfAffordable(queue)
      ?.limitedKeys?.()
      .catch(() => []);
    queue.keyIntervalMs = Math.max(0, ...(limits ?? []).map(rateIntervalMs));
    this.#loop.changed();
  }

  /** Returns the broker's queue, if the budget has room for a question. */
  #queueIfAffordable(queue: QueueState): BrokerQueue | undefined {
    const { requests, isRemote } = this.#budget;
    // The broker may need a second request to load its script.
    if (!requests.has(isRemote ? 2 + requests.keptForVerdicts() + requests.owedToHandlers : 0))
      return undefined;
    return this.#loop.brokerQueues.find(({ name }) => name === queue.name);
  }

  /** Asks the broker whether a queue that seems empty has jobs behind its rate limit. Never rejects. */
  async #checkBacklog(queue: QueueState): Promise<void> {
    queue.hasBacklog = true;
    try {
      const sizes = await this.#queueIfAffordable(queue)?.sizes?.();
      queue.hasBacklog = sizes?.ready !== 0;
    } catch {
      // Assume a backlog. A needless wait does less harm than leaving jobs behind.
    }
    this.#loop.changed();
  }
}
