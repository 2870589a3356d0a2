/**
 * Remembers which kind of handler each queue was given in this process.
 *
 * @module
 */

/** Shared by a queue's definition and its copies. */
export interface GivenHandlers {
  /** `"workflow"` if any of them is one. Unset if the queue has none. */
  kind?: "workflow" | "plain";
  /** That option of the last handler that has it. It is not checked yet. */
  keepDone?: unknown;
}

/** Adds the field `givenHandlers` to a queue. It is not enumerable, because users print their queues. */
export function withHandlers<Queue extends object>(queue: Queue, handlers: GivenHandlers | undefined): Queue {
  return Object.defineProperty(queue, "givenHandlers", { value: handlers });
}

function handlersOf(queue: object): GivenHandlers | undefined {
  return (queue as { readonly givenHandlers?: GivenHandlers }).givenHandlers;
}

/** True if the queue has a workflow, and false if it has a plain handler. Undefined if that is not known. */
export function isWorkflow(queue: object): boolean | undefined {
  if ("callback" in queue) return "workflow" in queue;
  // Another process may have a workflow for a queue that has a plain handler here, as during a deploy.
  return handlersOf(queue)?.kind === "workflow" || undefined;
}

/** True if this process has given the queue only plain handlers. */
export function hasPlainHandler(queue: object): boolean {
  return isWorkflow(queue) === false || handlersOf(queue)?.kind === "plain";
}

/**
 * Returns the unchecked `keepDone` of a queue's plain handler. Returns false if that has none or is a
 * workflow, and undefined if this process has given the queue no handler.
 */
export function givenKeepDone(queue: object): unknown {
  if (isWorkflow(queue)) return false;
  const given = "options" in queue ? (queue.options as GivenHandlers) : handlersOf(queue);
  return hasPlainHandler(queue) ? (given?.keepDone ?? false) : undefined;
}

/** Returns a copy of a queue, which has the same kind of handler. */
export function copyOfQueue<Queue extends object>(queue: Queue, changes: Partial<Queue>): Queue {
  return withHandlers({ ...queue, ...changes }, handlersOf(queue));
}
