/**
 * The rules by which queues share connections. Pure. In each function, the first rule that applies counts.
 *
 * **A job starts only if a connection is free for it, and the queue with the fewest goes first.** If a request
 * finds no connection all the same, it waits in a line with the same order.
 *
 * The rules estimate, so some input will always beat them. Answer that with a warning, not with another rule.
 *
 * @module
 */
import { TARGET_BATCH_MS } from "../../prefetch.ts";
import { NEVER } from "../../times.ts";
import type { DrainKind } from "../planning.ts";
import { callsThatFit, connectionsTaken, maxCallsAtOnce, wantsConnection } from "./demand.ts";
import { expectsMoreJobs, hasWaitedAtBroker, waitsBeforeClaim, winsTie } from "./rates.ts";
import type { ConnectionUse } from "./use.ts";

/** A request is slow if it takes this many milliseconds. */
const SLOW_REQUEST_MS = 500;
/** Slow requests leave a connection to a queue for this long after it was active, in milliseconds. */
const KEPT_FOR_QUEUE_MS = 2_000;

export interface ConnectionPool {
  /** The number of connections for handlers, and of those that no request has. */
  readonly limit: number;
  readonly free: number;
  /** The queues by name. The one that last started a job is the last. */
  readonly uses: ReadonlyMap<string, ConnectionUse>;
}

// --- starts and claims ---

/** Returns how many more calls of a queue may start now. */
export function callsToStart(pool: ConnectionPool, own: ConnectionUse, now: number): number {
  if (own.makesRequests === false) return Infinity;
  const room = Math.max(0, maxCallsAtOnce(own, now) - own.queue.calls.size);
  return Math.min(room, callsThatFit(own, connectionsFor(pool, own, now), now));
}

/** Returns the most slots that a claim should fill. */
export function slotsToClaim(pool: ConnectionPool, own: ConnectionUse, kind: DrainKind, now: number): number {
  // While other queues use connections, a queue with a rate claims only the jobs that can start.
  if (waitsBeforeClaim(own) && otherQueues(pool, own).some((other) => connectionsTaken(other, now) > 0))
    return callsToStart(pool, own, now);
  // A bounded drain has too few requests for small claims.
  if (kind === "bounded") return Infinity;
  // A drain's only queue leaves further jobs at the broker, where other drains can claim them.
  if (pool.uses.size === 1) return callsToStart(pool, own, now);
  // One more job waits here, which shows the other queues that this one wants a connection.
  return callsToStart(pool, own, now) + 1;
}

/** Returns how many connections a queue may plan with, including its open ones. */
function connectionsFor(pool: ConnectionPool, own: ConnectionUse, now: number): number {
  const reachable = pool.free + own.openRequests;
  const share = Math.max(0, reachable - reservedByOthers(pool, own, now) - keptForOthers(pool, own, now));
  // Jobs that have waited before their claim do not give way again.
  const reserved = hasWaitedAtBroker(own) ? Math.min(reachable, connectionsTaken(own, now)) : 0;
  if (reserved > share) return reserved;
  if (share > 0) return share;
  // A drain that runs no job starts one, or its queues could wait for each other.
  if (own.queue.worker.running === 0) return 1;
  // A first job shows whether the queue needs connections at all, and may have to wait in line for that.
  if (own.makesRequests === undefined && !waitsBeforeClaim(own)) return 1;
  return 0;
}

/** Returns how many connections other queues have taken, but not opened yet. */
function reservedByOthers(pool: ConnectionPool, own: ConnectionUse, now: number): number {
  return otherQueues(pool, own).reduce((sum, use) => sum + connectionsTaken(use, now) - use.openRequests, 0);
}

/** Returns how many connections a queue leaves for the next jobs of others. */
function keptForOthers(pool: ConnectionPool, own: ConnectionUse, now: number): number {
  const ahead = queuesAhead(pool, own, now);
  if (ahead.length > 0) return ahead.length;
  // A queue does not give up its first connection for a job that may never come.
  if (connectionsTaken(own, now) === 0) return 0;
  return queuesBetweenJobs(pool, own, now).length > 0 ? 1 : 0;
}

/** Returns the queues that want a connection and have fewer, or as many and started a job longer ago. */
function queuesAhead({ uses }: ConnectionPool, own: ConnectionUse, now: number): ConnectionUse[] {
  const taken = connectionsTaken(own, now);
  return [...uses.values()].filter((other, index, all) => {
    if (!wantsConnection(other, now)) return false;
    const theirs = connectionsTaken(other, now);
    return theirs === taken ? index < all.indexOf(own) : theirs < taken;
  });
}

/**
 * Returns the queues that are between two jobs, if this one's requests may be slow. It leaves them the last
 * connection, or each of their jobs would wait for a slow request.
 */
function queuesBetweenJobs(pool: ConnectionPool, own: ConnectionUse, now: number): ConnectionUse[] {
  if (own.slowestMs !== undefined && own.slowestMs < SLOW_REQUEST_MS) return [];
  return otherQueues(pool, own).filter(
    (other) =>
      other.makesRequests !== false &&
      now < other.activeAt + KEPT_FOR_QUEUE_MS &&
      connectionsTaken(other, now) === 0,
  );
}

/** Returns when a waiting queue may get a connection that was kept in vain. */
export function reservationEndsAt({ uses }: ConnectionPool, own: ConnectionUse, now: number): number {
  if (!wantsConnection(own, now)) return NEVER;
  const activeAts = [...uses.values()].map(({ activeAt }) => activeAt);
  const ends = activeAts.flatMap((at) => [at + TARGET_BATCH_MS, at + KEPT_FOR_QUEUE_MS]);
  return Math.min(...ends.filter((at) => at > now));
}

// --- requests; one that is not a job's has no queue ---

/** True if a request of this queue may take a connection now. */
export function mayConnect(pool: ConnectionPool, own: ConnectionUse | undefined, now: number): boolean {
  if (pool.free === 0) return false;
  // Only the last of several connections is ever kept, and only from jobs.
  if (pool.free > 1 || pool.limit === 1 || own === undefined) return true;
  const without = otherQueues(pool, own).filter(({ openRequests }) => openRequests === 0);
  const aboutToSend = without.filter((other) => connectionsTaken(other, now) > 0);
  // A queue without a connection only gives way if it loses the tie.
  if (own.openRequests === 0) return !aboutToSend.some((other) => winsTie(other, own));
  // Another queue's first connection goes before a further one of this queue.
  if (aboutToSend.length > 0 || without.some((other) => wantsConnection(other, now))) return false;
  // A running job waits for a queue that is between two jobs only if the next one is likely.
  return !queuesBetweenJobs(pool, own, now).some(expectsMoreJobs);
}

/** True if a request of this queue goes before an earlier one in the line. */
export function overtakes(own: ConnectionUse | undefined, earlier: ConnectionUse | undefined): boolean {
  const [open, theirs] = [own?.openRequests ?? 0, earlier?.openRequests ?? 0];
  return open === theirs ? winsTie(own, earlier) : open < theirs;
}

function otherQueues({ uses }: ConnectionPool, own: ConnectionUse): ConnectionUse[] {
  return [...uses.values()].filter((use) => use !== own);
}
