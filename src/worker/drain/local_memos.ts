/**
 * Keeps memos in this process, for brokers that store none. A warm instance then knows what its jobs cost.
 *
 * @module
 */
import type { WorkerQueue } from "../../define/worker.ts";
import type { BudgetView, QueueView } from "../../loop/views.ts";

const memos = new WeakMap<WorkerQueue["handler"]["callback"], string>();

/** Call before a drain opens its queues. */
export function recallMemos(queues: readonly WorkerQueue[], budget: BudgetView): void {
  if (budget.hasMemo) return;
  for (const { handler } of queues) budget.recallMemo(handler.queue.name, memos.get(handler.callback));
}

/** Call when its loop has stopped. */
export function keepMemos(
  queues: readonly WorkerQueue[],
  budget: BudgetView,
  opened: readonly QueueView[],
): void {
  if (budget.hasMemo) return;
  for (const { handler } of queues) {
    const queue = opened.find(({ name }) => name === handler.queue.name);
    const memo = queue && budget.nextMemo(queue);
    if (memo !== undefined) memos.set(handler.callback, memo);
  }
}
