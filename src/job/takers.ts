/**
 * Lets a job start in the process that enqueues it. Long-lived workers add themselves here, if their broker has
 * `together`.
 *
 * @module
 */
import type { Broker, NewJob } from "../broker.ts";

/** A worker's side of one queue. */
export interface Taker {
  /** Calls `send`, which stores this job, or other work for the queue. A free slot's claim goes along. */
  claimWith<T>(job: NewJob | undefined, send: () => T): T;
  /**
   * Returns undefined unless the job came here through `claimWith`, and has not ended. The promise resolves when
   * the job leaves this worker: with the JSON of its result, if the broker has stored one.
   */
  resultOf(id: string): Promise<string | undefined> | undefined;
}

const takers = new WeakMap<Broker, Map<string, Taker>>();

/** Replaces the queue's earlier taker. Returns a function that removes this one. */
export function addTaker(broker: Broker, queue: string, taker: Taker): () => void {
  const ofQueues = takers.get(broker) ?? new Map<string, Taker>();
  takers.set(broker, ofQueues.set(queue, taker));
  return () => ofQueues.get(queue) === taker && ofQueues.delete(queue);
}

export function takerOf(broker: Broker, queue: string): Taker | undefined {
  return takers.get(broker)?.get(queue);
}
