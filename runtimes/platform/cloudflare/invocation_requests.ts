/**
 * Counts the requests of each invocation, so that a drain shares the plan's limit with the code around it.
 *
 * @module
 */
import { invocationId } from "./invocation_id.ts";

/** Workers do not say when an invocation ends. Beyond this many, the oldest is forgotten. */
const MAX_INVOCATIONS = 1_024;

interface RequestCount {
  made: number;
}

const counts = new Map<string, RequestCount>();

/** Returns the count of the current invocation. Where invocations cannot be told apart, it is a new one. */
export function invocationCount(): RequestCount {
  const id = invocationId();
  if (id === undefined) return { made: 0 };
  const count = counts.get(id) ?? { made: 0 };
  counts.set(id, count);
  if (counts.size > MAX_INVOCATIONS) counts.delete(counts.keys().next().value as string);
  return count;
}
