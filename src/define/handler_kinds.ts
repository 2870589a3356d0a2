/**
 * Remembers which kind of handler each queue was given in this process.
 *
 * @module
 */

/** The value is true for a workflow, and false for a plain handler. */
const kinds = new WeakMap<object, boolean>();

export function noteHandler(queue: object, isWorkflow: boolean): void {
  kinds.set(queue, isWorkflow || kinds.get(queue) === true);
}

/** True if the queue has a workflow, and false if it has a plain handler. Undefined if that is not known. */
export function isWorkflow(queue: object): boolean | undefined {
  if ("callback" in queue) return "workflow" in queue;
  // Another process may have a workflow for a queue that has a plain handler here, as during a deploy.
  return kinds.get(queue) || undefined;
}

/** True if this process has given the queue only plain handlers. */
export function hasPlainHandler(queue: object): boolean {
  return (isWorkflow(queue) ?? kinds.get(queue)) === false;
}

/** Returns a copy of a queue, which has the same kind of handler. */
export function copyOfQueue<Queue extends object>(queue: Queue, changes: Partial<Queue>): Queue {
  const copy = { ...queue, ...changes };
  const kind = kinds.get(queue);
  if (kind !== undefined) kinds.set(copy, kind);
  return copy;
}
