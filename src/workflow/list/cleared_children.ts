/**
 * Takes the children of cleared runs out of the list. The broker deletes them with their parents, also in
 * other queues.
 *
 * @module
 */
import { type ClearedState, isFullQueue } from "../../broker.ts";
import { defaultSettings, queue as defineQueue } from "../../define/queue.ts";
import type { ControlTarget } from "../../job/control_target.ts";
import { readSaved } from "../../job/saved.ts";
import { UNSURE_RUNS_CHECK } from "./due.ts";
import { unlistGone } from "./removal.ts";

/** This many runs of each state show which queues have children. The daily check covers any other queue. */
const SAMPLE = 200;

/** Call before the clear. Returns the names of the queues that the runs wait for. */
export async function queuesOfChildren(
  { queue, isWorkflow }: ControlTarget,
  states: readonly ClearedState[],
): Promise<Set<string>> {
  const names = new Set<string>();
  if (isWorkflow === false || !isFullQueue(queue)) return names;
  for (const state of states.filter((one) => one === "ready" || one === "delayed"))
    for (const job of await queue.peek(state, SAMPLE, { withBodies: false }))
      for (const { child } of readSaved(job.saved).awaits ?? []) if (child) names.add(child.queue);
  return names;
}

/** Call after the clear, with the result of `queuesOfChildren`. */
export async function unlistChildren(target: ControlTarget, names: Iterable<string>): Promise<void> {
  for (const name of names) {
    const queue = target.broker.queue(name, { ...defaultSettings(defineQueue(name)), create: false });
    await queue.open();
    await unlistGone({ ...target, queue, isWorkflow: undefined }, [UNSURE_RUNS_CHECK]);
  }
}
