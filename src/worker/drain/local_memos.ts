/**
 * Keeps memos in this process, for brokers that store none. A warm instance then knows what its jobs cost.
 *
 * @module
 */
import type { WorkerQueue } from "../../define/worker.ts";
import type { DrainBudget } from "../../loop/budget/budget.ts";
import type { QueueState } from "../../loop/queue_state.ts";

const memos = new WeakMap<WorkerQueue["handler"]["callback"], string>();

/** Call before a drain opens its queues. */
export function recallMemos(queues: readonly WorkerQueue[], budget: DrainBudget): void {
  if (budget.hasMemo) return;
  for (const { handler } of queues) budget.localMemos.set(handler.queue.name, memos.get(handler.callback));
}

/** Call when its loop has stopped. */
export function keepMemos(
  queues: readonly WorkerQueue[],
  budget: DrainBudget,
  opened: readonly QueueState[],
): void {
  if (budget.hasMemo) return;
  for (const { handler } of queues) {
    const queue = opened.find(({ name }) => name === handler.queue.name);
    const memo = queue && budget.nextMemo(queue);
    if (memo !== undefined) memos.set(handler.callback, memo);
  }
}
