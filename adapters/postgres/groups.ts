import type { NewGroup } from "../../src/broker.ts";
import { fromSavedFollowUp } from "../kit/core.ts";
import type { Bodies } from "./jobs.ts";

/** Returns a group as the database's function `open_group` reads it. */
export function groupRow(group: NewGroup, bodies: Bodies): object {
  const { queue, job, dedupeWindowMs } = fromSavedFollowUp(group.whenDone);
  return {
    ...group.counts,
    id: group.id,
    on_dead: group.onDead,
    on_cancelled: group.onCancelled,
    moving: group.moving,
    outer_group: group.outer,
    target: queue,
    job_id: job.id,
    job: bodies.addFollowUps([job], dedupeWindowMs)[0],
    source: JSON.stringify(group),
  };
}
