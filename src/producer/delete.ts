/**
 * Deletes one job or run by its id.
 *
 * @module
 */
import type { FullTarget } from "../job/control_target.ts";
import { storedId } from "../names.ts";
import { directly } from "../workflow/list/outside_changes.ts";
import { deleteDeadLetters, withItsRecords } from "../workflow/list/removal.ts";

/** Deletes a job or a run in any state, with its values. Returns false if there is none. */
export async function deleteJob(target: FullTarget, id: string): Promise<boolean> {
  const { queue } = target;
  const job = await queue.find(storedId(id));
  if (job === undefined) return false;
  return withItsRecords(target, job, async () => {
    const was = job.state === "done" ? "done" : await queue.cancel(job.id);
    // A restarted run also has the record of its earlier end. And a job may have ended just now.
    return (await queue.forget(job.id)) || (was !== undefined && was !== "done");
  });
}

/** Deletes only the oldest dead letter with this id, with its values. Returns false if there is none. */
export async function deleteDeadLetter(target: FullTarget, id: string): Promise<boolean> {
  const job = await target.queue.find(storedId(id), ["dead"]);
  if (job === undefined) return false;
  return (await deleteDeadLetters(target, [job], directly, () => 1)) > 0;
}
