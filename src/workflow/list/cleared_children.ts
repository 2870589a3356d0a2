/**
 * Takes the children of cleared runs out of the list. The broker deletes them with their parents, also in
 * other queues.
 *
 * @module
 */
import type { ClearedState } from "../../broker.ts";
import type { FullTarget } from "../../job/control_target.ts";
import { readSaved } from "../../job/saved.ts";

/** This many runs of each state show which queues have children. The daily check covers any other queue. */
const SAMPLE = 200;

/** Call before the clear. Returns the names of the queues that the runs wait for. */
export async function queuesOfChildren(
  { queue, isWorkflow }: FullTarget,
  states: readonly ClearedState[],
): Promise<Set<string>> {
  const names = new Set<string>();
  if (isWorkflow === false) return names;
  for (const state of states.filter((one) => one === "ready" || one === "delayed"))
    for (const job of await queue.peek(state, SAMPLE, { withBodies: false }))
      for (const { child } of readSaved(job.saved).awaits ?? []) if (child) names.add(child.queue);
  return names;
}
