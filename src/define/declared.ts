/**
 * Gives a bare name, such as `queue("payments")`, the meaning that it has in the app.
 *
 * @module
 */

import type { QueueRef } from "./enqueue_options.ts";
import { copyOfQueue, hasPlainHandler, isWorkflow } from "./handler_kinds.ts";

/** The `dedupeWindow` of a queue that states none. */
export const DEFAULT_DEDUPE_WINDOW_MS = 600_000;

/** Returns the definition that a queue stands for. Returns anything that is no queue as it is. */
export type Declared = <Queue>(queue: Queue) => Queue;

/**
 * Resolves a queue without options to the app's queue of that name. A queue with options but no handler keeps
 * those options, and gets the app's need for keys and, unless it has its own, the app's `dedupeWindow`.
 *
 * @param find returns the app's definition of a name.
 */
export function declaredBy(find: (name: string) => QueueRef | undefined): Declared {
  return <Queue>(queue: Queue): Queue => {
    const given = Object(queue) as QueueRef;
    if (typeof given.name !== "string" || isWorkflow(given) || hasPlainHandler(given)) return queue;
    const own = find(given.name);
    if (own === undefined) return queue;
    const hasWindow = given.dedupeWindowMs !== DEFAULT_DEDUPE_WINDOW_MS;
    if (!hasWindow && given.schema === undefined && given.codec === "json") return own as Queue;
    const { dedupeWindowMs } = hasWindow ? given : own;
    return copyOfQueue(given, { dedupeWindowMs, needsKey: own.needsKey }) as Queue;
  };
}
