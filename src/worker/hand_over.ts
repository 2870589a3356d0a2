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
import { decide } from "../loop/decide.ts";
import type { QueueConsumer } from "../loop/queue_consumer.ts";
import type { Request } from "../loop/records.ts";
import { AT_ONCE } from "../loop/times.ts";
import { outsideHandlers } from "../util/async.ts";
import type { HandlerRunnerDeps } from "./handlers.ts";

type Consumer = Pick<QueueConsumer, "perform">;

type Result = PromiseWithResolvers<string | undefined>;

/** After a hand-over, the next claim is delayed by two round trips and this many milliseconds. */
const LATE_CLAIM_MS = 25;

/** True during `together`, which takes only one claim. */
let isPairing = false;

export class HandOver implements LocalWorker {
  readonly #broker: Broker;
  readonly #consumer: Consumer;
  readonly #deps: HandlerRunnerDeps;
  /** The ids of the jobs that were handed over, each with what its callers await. */
  readonly #results = new Map<string, Result | undefined>();
  /** The one that the claim in flight should bring. */
  #expected: string | undefined;
  #remove: (() => void) | undefined;

  constructor(broker: Broker, consumer: Consumer, deps: HandlerRunnerDeps) {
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

  claimWith<T>(job: NewJob | undefined, send: () => T, leading?: Request): T {
    const { state, platform, changed } = this.#deps;
    if (isPairing || state.freeSlots === 0 || state.unansweredClaim !== undefined) return send();
    const { pollAt } = state;
    const now = platform.now();
    state.pollAt = AT_ONCE;
    const action = decide(state, now);
    state.pollAt = pollAt;
    if (action.kind !== "send" || action.claim === undefined) return send();
    let sent: T | undefined;
    isPairing = true;
    try {
      this.#broker.together?.(() => {
        sent = send();
        // The reply must not carry the caller's context into the loop.
        state.worker.apart(() => outsideHandlers(platform, () => this.#consumer.perform(action, now)));
      });
    } finally {
      isPairing = false;
    }
    state.lateClaimAt = now + LATE_CLAIM_MS + 2 * (state.claimSize.roundTripMs ?? 0);
    state.expectsWake = true;
    // A `unique` id may name two jobs at once, and only the broker knows which one a caller means.
    if (job && !job.unique && this.#deps.context.options.keepDone && !this.#results.has(job.id)) {
      this.#expected = job.id;
      this.#results.set(job.id, undefined);
    }
    if (leading) leading.followedBy = state.name;
    state.worker.apart(changed);
    return sent as T;
  }

  /** Calls `send`, which sends this request. A claim goes along for the first queue that gets work from it. */
  claimAfter<T>(request: Request, send: () => T): T {
    for (const { verdict } of [...request.saves.map(({ save }) => save), ...request.verdicts]) {
      const work = verdict.enqueue?.find(({ job }) => job.delayMs === 0) ?? verdict.messages?.[0];
      const worker = work && localWorkerOf(this.#broker, work.queue);
      if (worker instanceof HandOver) return worker.claimWith(undefined, send, request);
    }
    return send();
  }

  resultOf(id: string): Promise<string | undefined> | undefined {
    if (!this.#results.has(id)) return undefined;
    const result: Result = this.#results.get(id) ?? Promise.withResolvers();
    this.#results.set(id, result);
    return result.promise;
  }

  /** Call with the jobs of each claim. */
  claimed(deliveries: readonly Delivery[]): void {
    const expected = this.#expected;
    this.#expected = undefined;
    if (expected !== undefined && !deliveries.some(({ id }) => id === expected)) this.left(expected);
  }

  /** Call when a job is settled, lost or cancelled. */
  left(id: string, storedResult?: string): void {
    // Usually nobody waits. This saves hashing the id of each job.
    if (this.#results.size === 0) return;
    this.#results.get(id)?.resolve(storedResult);
    this.#results.delete(id);
  }
}
