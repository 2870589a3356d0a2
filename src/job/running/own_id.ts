/**
 * Refuses a follow-up that has the id of the job which enqueues it.
 *
 * @module
 */
import type { Delivery, FollowUp } from "../../broker.ts";
import { SEED_HEADER, UNIQUE_HEADER } from "../../define/checked.ts";
import { InvalidOptionError } from "../../errors.ts";
import { shownId } from "../../names.ts";
import { withoutMarks } from "../key_marks.ts";
import type { JobContext } from "./job_context.ts";

/**
 * Matches the ids that Eddy may have generated, which keep out no other job.
 * A delivery does not say who chose its id.
 */
const MAY_BE_GENERATED = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}(\.\w+)*$/;

/** Throws if the broker would certainly drop the follow-up as a duplicate of the delivered job. */
export function assertNotOwnId(
  { queue: own, options, isWorkflow }: JobContext<unknown>,
  { id, headers }: Delivery,
  { queue, job }: Pick<FollowUp, "queue" | "job">,
): void {
  if (queue !== own.name || job.id !== id || job.unique !== undefined || UNIQUE_HEADER in headers) return;
  if (MAY_BE_GENERATED.test(id) || headers[SEED_HEADER] === withoutMarks(id)) return;
  // Without a window, a plain job's id is free at its ack. A run keeps its id as long as its record.
  if (!isWorkflow && options.settings.dedupeWindowMs === 0) return;
  const other = isWorkflow ? "call run.continue" : "set the queue's dedupeWindow to 0";
  throw new InvalidOptionError(
    `Job ${shownId(id)} cannot enqueue its own id, because the new job would be dropped as a duplicate. Number the ids, or ${other}`,
  );
}
