/**
 * Passes memos on to the next drain, if the broker's queues store none. They travel in the note of the last
 * drain. The process or the host keeps them too, because a broker may have no note or refuse it.
 *
 * @module
 */
import type { WorkerQueue } from "../../define/worker.ts";
import type { BudgetView, QueueView } from "../../loop/views.ts";
import { memosIn, type QueueMemos } from "./last_drain.ts";

const inProcess = new WeakMap<WorkerQueue["handler"]["callback"], string>();

/** Call before a drain opens its queues. */
export function recallMemos(
  queues: readonly WorkerQueue[],
  budget: BudgetView,
  note: string | undefined,
  ofHost?: QueueMemos,
): void {
  if (budget.hasMemo) return;
  const stored = memosIn(note);
  for (const { queue, callback } of queues.map(({ handler }) => handler)) {
    const kept = ofHost ? ofHost.get(queue.name) : inProcess.get(callback);
    budget.setFallbackMemo(queue.name, stored.get(queue.name) ?? kept);
  }
}

/** Call when its loop has stopped. Returns the memos for its note. */
export function keepMemos(
  queues: readonly WorkerQueue[],
  budget: BudgetView,
  opened: readonly QueueView[],
  ofHost?: Map<string, string>,
): QueueMemos {
  const memos = new Map<string, string>();
  if (budget.hasMemo) return memos;
  for (const { handler } of queues) {
    const queue = opened.find(({ name }) => name === handler.queue.name);
    const memo = queue && budget.nextMemo(queue);
    if (memo === undefined) continue;
    if (ofHost) ofHost.set(handler.queue.name, memo);
    else inProcess.set(handler.callback, memo);
    memos.set(handler.queue.name, memo);
  }
  return memos;
}
