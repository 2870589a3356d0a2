/**
 * Deletes one job or run by its id.
 *
 * @module
 */
import { offers, supports } from "../broker.ts";
import { NotSupportedError } from "../errors.ts";
import type { ControlTarget } from "../job/control_target.ts";
import { storedId } from "../names.ts";
import { directly } from "../workflow/list/outside_changes.ts";
import { deleteDeadLetters, withItsRecords } from "../workflow/list/removal.ts";

/** Deletes a job or a run in any state, with its values. Returns false if there is none. */
export async function deleteJob(target: ControlTarget, id: string): Promise<boolean> {
  const { queue } = target;
  if (!offers(queue, "find") || !offers(queue, "cancel"))
    throw new NotSupportedError(
      `Cannot delete job ${id}: this broker cannot find single jobs. Use another broker`,
    );
  const job = await queue.find(storedId(id));
  if (job === undefined) return false;
  if (job.state === "done" && !offers(queue, "forget"))
    throw new NotSupportedError(
      `Cannot delete job ${id}: this broker cannot delete one finished job. Use clear`,
    );
  return withItsRecords(target, job, async () => {
    const was = job.state === "done" ? "done" : await queue.cancel(job.id);
    // A restarted run also has the record of its earlier end. And a job may have ended just now.
    return (await queue.forget?.(job.id)) || (was !== undefined && was !== "done");
  });
}

/** Deletes only the oldest dead letter with this id, with its values. Returns false if there is none. */
export async function deleteDeadLetter(target: ControlTarget, id: string): Promise<boolean> {
  const { queue } = target;
  const spares = supports(target.broker, "commit") && offers(queue, "deleteDead");
  const job = await queue.find?.(storedId(id), spares ? ["dead"] : undefined);
  if (job?.state !== "dead") return false;
  if (!spares) return (await queue.cancel?.(job.id)) === "dead";
  return (await deleteDeadLetters(target, [job], directly, () => 1)) > 0;
}
