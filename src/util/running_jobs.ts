/**
 * The jobs that run in this process. A producer looks one up only when an enqueue was a duplicate.
 *
 * @module
 */

interface RunningJob {
  readonly log: { warn(message: string): void };
}

/** A worker or a drain. */
export interface RunningJobs {
  /** The job with this id, if a handler has it now. */
  findRunning(queue: string, jobId: string): RunningJob | undefined;
}

/** Weak, because a worker that was never stopped must not be kept in memory. */
const workers = new Set<WeakRef<RunningJobs>>();

/** Adds a worker. Returns a function that removes it. */
export function addRunningJobs(worker: RunningJobs): () => void {
  // Workers with an older compatibility date have no WeakRef.
  if (typeof WeakRef === "undefined") return () => {};
  const reference = new WeakRef(worker);
  workers.add(reference);
  return () => workers.delete(reference);
}

/** Returns the job with this id, if it runs in this process. */
export function findRunningJob(queue: string, jobId: string): RunningJob | undefined {
  for (const reference of workers) {
    const worker = reference.deref();
    if (worker === undefined) workers.delete(reference);
    const job = worker?.findRunning(queue, jobId);
    if (job !== undefined) return job;
  }
  return undefined;
}
