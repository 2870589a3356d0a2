/**
 * Cancels one job or run by its id.
 *
 * @module
 */

import type { JobState, PeekedJob } from "../broker.ts";
import { RUN_HEADER } from "../define/checked.ts";
import type { FullTarget } from "../job/control_target.ts";
import { isRun } from "../job/saved.ts";
import { newest } from "../job/shared_ids.ts";
import { storedId } from "../names.ts";
import type { Cancellation } from "../workflow/cancellation.ts";
import { type ChangedJob, cancelRun } from "../workflow/control.ts";

/** Asks a run to end, or else deletes the plain jobs of the id. */
export async function cancelJob(
  target: FullTarget,
  id: string,
  cancellation?: Cancellation,
): Promise<ChangedJob> {
  const changed = target.isWorkflow === false ? undefined : await cancelRun(target, id, cancellation);
  return changed ?? { was: await cancelPlain(target, storedId(id)) };
}

async function cancelPlain({ queue, ends }: FullTarget, id: string): Promise<JobState | undefined> {
  // Looks the job up first: its record needs the key and the customer, which `cancel` does not return.
  const job = (await ends?.keepDone()) ? await newest((...query) => queue.find(id, ...query)) : undefined;
  const was = await queue.cancel(id);
  if (job && job.state !== "done" && was && was !== "done") await ends?.recordCancelled([job]);
  return was;
}

/** True if a cancel has to ask the job to end, because it may have steps to undo. */
export function mayBeRun({ isWorkflow }: FullTarget, job: PeekedJob): boolean {
  return isRun(job) || (isWorkflow ?? RUN_HEADER in job.headers);
}
