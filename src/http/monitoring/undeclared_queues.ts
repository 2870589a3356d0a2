/**
 * Searches for the queues that the broker has and the worker does not declare, such as one that was renamed.
 *
 * @module
 */

import { isUsersQueue } from "../../diagnostics.ts";
import { shownReason } from "../../errors.ts";
import type { DiagnosedApp } from "../../worker/diagnosis/diagnose_queues.ts";
import type { QueueReading } from "../../worker/history/activity.ts";

/** How long a search is remembered, in milliseconds. Some brokers go through all of their keys for it. */
const KEPT_MS = 60_000;

/** The longest time that a request for the list may take, in milliseconds. */
const LIST_TIMEOUT_MS = 5_000;

/** The most requests for the list, where the platform limits them. On Redis they cover 300,000 keys. */
const MAX_LIST_REQUESTS = 30;

/** The most queues that are found, because each needs a request for its sizes. */
const MAX_QUEUES = 100;

export interface QueueSearch {
  readonly expiresAt: number;
  readonly names: readonly string[];
  /** The queues that were read since the search. */
  readonly readings: Map<string, QueueReading>;
  /** Why queues may be missing. */
  readonly error?: string;
}

/** Holds data and no promise or connection, so the invocations of a Worker can share it. */
export interface SearchCache {
  last?: QueueSearch;
}

/**
 * Returns the queues. If the broker fails, they are the `former` ones.
 *
 * @throws only if the invocation has no request left.
 */
export async function searchQueues(
  { broker, platform, definition }: DiagnosedApp,
  former: readonly string[] = [],
): Promise<QueueSearch> {
  const search = { expiresAt: platform.now() + KEPT_MS, readings: new Map() };
  if (definition === undefined || broker.queues === undefined) return { ...search, names: [] };
  const declared = new Set(definition.queues.map(({ handler }) => handler.queue.name));
  const maxRequests = Number.isFinite(platform.limits.requests) ? MAX_LIST_REQUESTS : undefined;
  try {
    const all = await broker.queues(LIST_TIMEOUT_MS, maxRequests);
    const names = all.filter((name) => isUsersQueue(name) && !declared.has(name));
    if (names.length <= MAX_QUEUES) return { ...search, names };
    const error = `Only the first ${MAX_QUEUES} of ${names.length} were read`;
    return { ...search, names: names.slice(0, MAX_QUEUES), error };
  } catch (error) {
    if (platform.requestMeter?.isLimitError(error)) throw error;
    return { ...search, names: former, error: shownReason(error) };
  }
}
