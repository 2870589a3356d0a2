/**
 * Finds out whether the calling code works for an undo: it is an undo, or the handler of a job that follows
 * from one. A cancel by key or tag spares the jobs that such code enqueues, such as a refund and its receipt.
 *
 * @module
 */
import type { Delivery } from "../../broker.ts";
import { UNDO_HEADER } from "../../define/checked.ts";
import type { AsyncContext } from "../../platform.ts";

/** The value of the async context while code works for an undo. */
interface UndoStore {
  readonly isForUndo: boolean;
}

/** Remembered here, because `enqueueSync` has no platform. Unset until the first undo. */
let undoContext: AsyncContext | undefined;

export function isUndoJob({ headers }: Pick<Delivery, "headers">): boolean {
  return UNDO_HEADER in headers;
}

export function isInUndo(): boolean {
  return (undoContext?.getStore() as UndoStore | undefined)?.isForUndo === true;
}

/** Calls `work` for an undo. `store` becomes the value of the async context. */
export function runForUndo<T>(
  context: AsyncContext | undefined,
  work: () => T,
  store: UndoStore = { isForUndo: true },
): T {
  if (context === undefined) return work();
  undoContext = context;
  return context.run(store, work);
}
