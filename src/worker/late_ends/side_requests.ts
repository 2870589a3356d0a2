/**
 * Sends requests about jobs that a queue no longer holds. They go one at a time, beside the loop, and only if
 * a drain can afford them.
 *
 * @module
 */
import type { BrokerQueue, Delivery, PeekedJob } from "../../broker.ts";
import { toBytes } from "../../define/body.ts";
import { UNIQUE_HEADER } from "../../define/checked.ts";
import { OutOfBudgetError } from "../../errors.ts";
import type { JobContext } from "../../job/running/job_context.ts";
import type { BudgetView, QueueView } from "../../loop/views.ts";
import type { CancelTimer, Platform } from "../../platform.ts";
import { outsideHandlers, withDeadline } from "../../util/async.ts";

/** The broker may need a second request to load its script. */
const REQUESTS_PER_CALL = 2;

export interface SideRequestDeps {
  readonly platform: Platform;
  readonly queue: BrokerQueue;
  readonly state: QueueView;
  readonly context: JobContext;
  readonly budget: BudgetView | undefined;
  readonly changed: () => void;
}

export class SideRequests {
  readonly #deps: SideRequestDeps;
  readonly #timers = new Set<CancelTimer>();
  #last: Promise<void> | undefined;
  isClosed = false;

  constructor(deps: SideRequestDeps) {
    this.#deps = deps;
  }

  /** Runs a task after this time, and ignores its failure. A drain or a stop waits for one that is due. */
  after(ms: number, task: () => Promise<void>): void {
    const { platform, state, changed } = this.#deps;
    if (this.isClosed) return;
    if (ms > 0) {
      const cancel = platform.setTimer(ms, () => {
        this.#timers.delete(cancel);
        this.after(0, task);
      });
      return void this.#timers.add(cancel);
    }
    const ended = (): void => {
      state.endSideRequest();
      changed();
    };
    state.beginSideRequest();
    this.#last = Promise.resolve(this.#last).then(task).then(ended, ended);
  }

  /** Calls the broker. Rejects if that fails, or if the worker may send no more requests. */
  async send<T>(verb: string, call: () => Promise<T>): Promise<T> {
    const { platform, state, context, budget } = this.#deps;
    if (this.isClosed || state.isRefused) throw new Error("The worker has stopped");
    const release = budget?.requests.reserveForUpkeep(REQUESTS_PER_CALL, true);
    if (budget !== undefined && release === undefined) throw new OutOfBudgetError("requests");
    try {
      // A lookup may take several round trips.
      const timeoutMs = state.options.settings.requestTimeoutMs * 4;
      return await withDeadline(
        platform,
        timeoutMs,
        context.broker.name,
        verb,
        outsideHandlers(platform, call),
      );
    } finally {
      release?.();
    }
  }

  close(): void {
    this.isClosed = true;
    for (const cancel of this.#timers) cancel();
  }
}

/**
 * True if this is certainly the job that was delivered, and no other one with its id.
 *
 * A claim frees the id of a job with `unique`, so its twin can be enqueued in the same millisecond.
 */
export function isSameJob(delivery: Delivery, other: Delivery | PeekedJob): boolean {
  const isAlike =
    other.id === delivery.id && other.enqueuedAt === delivery.enqueuedAt && other.key === delivery.key;
  if (!isAlike || UNIQUE_HEADER in delivery.headers) return false;
  const [own, others] = [toBytes(delivery.body), toBytes(other.body)];
  return own.length === others.length && own.every((byte, index) => byte === others[index]);
}
