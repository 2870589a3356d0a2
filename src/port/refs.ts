/**
 * The part of the port that acts on listed jobs. An id means whichever jobs have it now. A ref names one
 * stored job in one state, and names nothing once that job has moved on. Full only.
 *
 * @module
 */

/** The most refs in one call. */
export const MAX_REFS = 1_000;

/**
 * - `"delete"` does to one job what `cancel` does.
 * - `"run"` does to one job what `runNow` does. It leaves a ready or held job unchanged.
 */
export type RefAction = "delete" | "run";

/**
 * The methods for refs. They get distinct refs. Any text that names no job of this queue is stale, and no
 * error.
 */
export interface RefMethods<PeekedJob> {
  /**
   * Returns the jobs that these refs still name, in their order, as `find` would show them.
   *
   * @param withBodies if false, bodies may be empty.
   */
  findRefs(refs: readonly string[], withBodies: boolean): Promise<readonly PeekedJob[]>;

  /**
   * Changes the jobs that these refs still name, and returns their refs in the given order. Each check and
   * its write are one step, so only one of two simultaneous calls returns a job. Jobs that it runs become
   * ready in the given order. Other jobs stay as they are, and keep their ids.
   *
   * A job may get a new ref when it gets its key's turn. So callers delete a key's jobs from last to first.
   */
  changeRefs(action: RefAction, refs: readonly string[]): Promise<readonly string[]>;
}
