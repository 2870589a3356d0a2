/**
 * Deletes one job or run.
 *
 * @module
 */

import type { PeekedJob } from "../broker.ts";
import type { FullTarget } from "../job/control_target.ts";
import { changeFound } from "../job/refs.ts";
import { isRun } from "../job/saved.ts";
import { storedId } from "../names.ts";
import { withItsRecords } from "../workflow/list/removal.ts";

/**
 * Deletes a job or a run in any state, with its values and its id's result. Returns false if there is none.
 */
export async function deleteJob(target: FullTarget, id: string): Promise<boolean> {
  const { queue } = target;
  for (;;) {
    const job = await queue.find(storedId(id));
    if (job === undefined) {
      await target.ends?.forget(storedId(id));
      return false;
    }
    if (!(await deleteFound(target, job))) continue;
    // A restarted run also has the record of its earlier end.
    if (job.state !== "done") await queue.forget(job.id);
    return true;
  }
}

/** Deletes exactly this job or run, with its values. Returns false if it has moved on. */
export async function deleteFound(target: FullTarget, job: PeekedJob): Promise<boolean> {
  const { queue, ends } = target;
  const isDeleted = await withItsRecords(target, job, () =>
    job.state === "done" ? queue.forget(job.id, job.doneAt) : changeFound(queue, "delete", job),
  );
  if (isDeleted && !isRun(job)) await ends?.forget(job.id);
  return isDeleted;
}
