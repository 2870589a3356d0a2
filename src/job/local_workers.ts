/**
 * Lets a job start in the process that enqueues it. Long-lived workers add themselves here, if their broker
 * has `together`.
 *
 * @module
 */

import type { Broker, NewJob } from "../broker.ts";
import type { IsVisible } from "./visible_jobs.ts";

/** A worker's side of one queue. */
export interface LocalWorker {
  /** Calls `send`, which stores this job, or other work. If the worker has a free slot, it claims too. */
  claimWith<T>(job: NewJob | undefined, send: () => T): T;
  /**
   * Returns undefined unless the job came here through `claimWith`, and has not ended. The promise resolves
   * when the job leaves this worker, with its result as JSON if the broker has stored one and the caller
   * may see the job.
   */
  resultOf(id: string, isVisible: IsVisible): Promise<string | undefined> | undefined;
}

const workers = new WeakMap<Broker, Map<string, LocalWorker>>();

/** Replaces the queue's earlier worker. Returns a function that removes this one. */
export function addLocalWorker(broker: Broker, queue: string, worker: LocalWorker): () => void {
  const ofQueues = workers.get(broker) ?? new Map<string, LocalWorker>();
  workers.set(broker, ofQueues.set(queue, worker));
  return () => ofQueues.get(queue) === worker && ofQueues.delete(queue);
}

export function localWorkerOf(broker: Broker, queue: string): LocalWorker | undefined {
  return workers.get(broker)?.get(queue);
}
