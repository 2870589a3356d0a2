/**
 * Refusals that commands and routes share, and that a producer does not make.
 *
 * @module
 */
import { RunRefusedError } from "../errors.ts";
import type { ControlTarget, FullTarget } from "../job/control_target.ts";
import type { ChangedJob } from "../workflow/control.ts";
import { cancelJob } from "./cancel.ts";

/**
 * Like `cancelJob`, but throws for a failed run. Its state alone would read as "a dead letter was deleted".
 */
export async function cancelOrRefuse(target: FullTarget, id: string): Promise<ChangedJob> {
  const changed = await cancelJob(target, id);
  if (changed.run !== "failed") return changed;
  throw new RunRefusedError(id, "cancel", "it has failed already. Use delete to discard it");
}

/** @throws {RunRefusedError} if the queue is known to have a plain handler. */
export function assertTakesMessages({ isWorkflow }: ControlTarget, id: string): void {
  if (isWorkflow === false)
    throw new RunRefusedError(id, "send to", "its queue has a plain handler. Send a signal");
}
