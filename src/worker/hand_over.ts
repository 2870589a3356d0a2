/**
 * Sends a claim in the same round trip as an enqueue, and passes the job's result to callers in this process.
 * The claim is an ordinary one, so order, priorities, limits and pauses hold.
 *
 * `WorkerLoop` receives this class from its host, so that a bundle with only drains leaves it out.
 *
 * @module
 */

import type { Broker, Delivery, NewJob } from "../broker.ts";
import { addLocalWorker, type LocalWorker, localWorkerOf } from "../job/local_workers.ts";
import type { IsVisible } from "../job/visible_jobs.ts";
import type { ConsumerView } from "../loop/loop.ts";
import type { RequestView } from "../loop/views.ts";
import { outsideHandlers } from "../util/async.ts";
import type { HandlerRunnerDeps } from "./handlers.ts";

interface HandedOver {
  /** The job that the claim has brought. If the id was taken, that is its holder. */
  delivery?: Delivery | undefined;
  /** Set once a caller waits. */
  result?: PromiseWithResolvers<string | undefined>;
}

/** True during `together`, which takes only one claim. */
let isPairing = false;

export class HandOver implements LocalWorker {
  readonly #broker: Broker;
  readonly #consumer: ConsumerView;
  readonly #deps: HandlerRunnerDeps;
  /** The jobs that were handed over, by their ids. */
  readonly #results = new Map<string, HandedOver>();
  /** The one that the claim in flight should bring. */
  #expected: string | undefined;
  #remove: (() => void) | undefined;

  constructor(broker: Broker, consumer: ConsumerView, deps: HandlerRunnerDeps) {
    this.#broker = broker;
    this.#consumer = consumer;
    this.#deps = deps;
  }

  start(): void {
    this.#remove = addLocalWorker(this.#broker, this.#deps.state.name, this);
  }

  close(): void {
    this.#remove?.();
    this.claimed([]);
  }

  claimWith<T>(job: NewJob | undefined, send: () => T, leading?: RequestView): T {
    const { state, platform, changed } = this.#deps;
    if (isPairing || !state.lacksJobs) return send();
    let sent: T | undefined;
    const pair = (sendClaim: () => void): void => {
      isPairing = true;
      try {
        this.#broker.together?.(() => {
          sent = send();
          // The reply must not carry the caller's context into the loop.
          state.worker.runDetached(() => outsideHandlers(platform, sendClaim));
        });
      } finally {
        isPairing = false;
      }
    };
    if (!this.#consumer.claimPaired(pair, leading)) return send();
    // A `unique` id may name two jobs at once, and only the broker knows which one a caller means.
    if (job && !job.unique && this.#deps.context.options.keepDone && !this.#results.has(job.id)) {
      this.#expected = job.id;
      this.#results.set(job.id, {});
    }
    state.worker.runDetached(changed);
    return sent as T;
  }

  /** Calls `send`, which sends this request. A claim goes along for the first queue that gets work from it. */
  claimAfter<T>(request: RequestView, send: () => T): T {
    for (const { verdict } of [...request.saves.map(({ save }) => save), ...request.verdicts]) {
      const work = verdict.enqueue?.find(({ job }) => job.delayMs === 0) ?? verdict.messages?.[0];
      const worker = work && localWorkerOf(this.#broker, work.queue);
      if (worker instanceof HandOver) return worker.claimWith(undefined, send, request);
    }
    return send();
  }

  resultOf(id: string, isVisible: IsVisible): Promise<string | undefined> | undefined {
    const job = this.#results.get(id);
    if (job === undefined) return undefined;
    job.result ??= Promise.withResolvers();
    return job.result.promise.then((json) => (job.delivery && isVisible(job.delivery) ? json : undefined));
  }

  /** Call with the jobs of each claim. */
  claimed(deliveries: readonly Delivery[]): void {
    const expected = this.#expected;
    this.#expected = undefined;
    if (expected === undefined) return;
    const job = this.#results.get(expected);
    if (job) job.delivery = deliveries.find(({ id }) => id === expected);
    if (job?.delivery === undefined) this.left(expected);
  }

  /** Call when a job is settled, lost or cancelled. */
  left(id: string, storedResult?: string): void {
    // Usually nobody waits. This saves hashing the id of each job.
    if (this.#results.size === 0) return;
    this.#results.get(id)?.result?.resolve(storedResult);
    this.#results.delete(id);
  }
}
