/**
 * The last drains, put together from the histories of their queues. Pure.
 *
 * @module
 */

import { DRAIN_COUNTS, drainCounts, MAX_DRAINS, type StoredHistory } from "../history/entries.ts";
import type { DrainReport } from "./report.ts";

export interface PastDrain {
  /** The same for all queues of a drain. Left out if the drain is only known to this app. */
  readonly id?: string;
  /** When it ended, in Unix milliseconds. */
  readonly at: number;
  readonly report: DrainReport;
}

/** A drain learns these after its last note. */
const UNKNOWN = { left: null, leftReady: null, leftDelayed: null, leftHeld: null, nextDueMs: null };

/** Returns the drains of one queue, without those that are known to go on. */
export function drainsOf({ drains }: StoredHistory): PastDrain[] {
  return [...drains].flatMap(([id, [at, [stopped, ms, requests, counts]]]) =>
    stopped === null ? [] : { id, at, report: { ...drainCounts(counts), requests, ms, stopped, ...UNKNOWN } },
  );
}

/** Joins the parts with the same id. Returns the last drains, oldest first. */
export function joinDrains(parts: readonly PastDrain[]): PastDrain[] {
  const drains = new Map<unknown, PastDrain>();
  for (const part of parts) {
    const other = drains.get(part.id);
    drains.set(part.id ?? part, other === undefined ? part : joined(other, part));
  }
  return [...drains.values()].sort((a, b) => a.at - b.at).slice(-MAX_DRAINS);
}

function joined(first: PastDrain, second: PastDrain): PastDrain {
  const [a, b] = [first.report, second.report];
  const report = {
    ...a,
    ...drainCounts(DRAIN_COUNTS.map((name) => (a[name] ?? 0) + (b[name] ?? 0))),
    ms: Math.max(a.ms, b.ms),
    requests: Math.max(a.requests, b.requests),
    stopped: a.stopped === "empty" ? b.stopped : a.stopped,
  };
  return { ...first, at: Math.max(first.at, second.at), report };
}
