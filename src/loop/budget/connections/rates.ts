/**
 * Every way in which a queue with a rate differs from others when connections are shared. Pure.
 *
 * The broker counts a rate at the claim. A claimed job that had to wait would leave in a burst with later
 * ones. So such a queue waits for a connection before its claim, and as little as possible afterwards.
 *
 * @module
 */
import { hasRate } from "../../../port/rules.ts";
import type { ConnectionUse } from "./use.ts";

/** True if its jobs stay unclaimed until a connection is free. Without a rate, jobs wait after their claim. */
export function waitsBeforeClaim({ queue }: ConnectionUse): boolean {
  return hasRate(queue.options.settings.rules);
}

/** Returns how many unstarted calls got a connection with their claim. A claim in flight counts as one. */
export function ratedCallsClaimed(use: ConnectionUse): number {
  if (!waitsBeforeClaim(use)) return 0;
  const { freeSlots, waiting, isClaiming } = use.queue;
  return Math.min(freeSlots, waiting.length + (isClaiming ? 1 : 0));
}

/** True if it has claimed jobs that have waited for their connections already. */
export function hasWaitedAtBroker(use: ConnectionUse): boolean {
  return waitsBeforeClaim(use) && use.queue.waiting.length > 0;
}

/** True if a queue goes before another with as many connections. Undefined stands for no queue. */
export function winsTie(use: ConnectionUse | undefined, other: ConnectionUse | undefined): boolean {
  return use !== undefined && waitsBeforeClaim(use) && !(other && waitsBeforeClaim(other));
}

/** True if the broker probably has more jobs. Under a rate, an empty claim says nothing of that. */
export function expectsMoreJobs(use: ConnectionUse): boolean {
  return !use.queue.wasEmpty || waitsBeforeClaim(use);
}
