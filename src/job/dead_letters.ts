/**
 * Carries out the option `keepDead`. One record of the queue is due when a dead letter may have to go.
 *
 * @module
 */
import type { FullQueue, PeekedJob, QueueRecord, Verdict } from "../broker.ts";
import type { ResolvedOptions } from "../define/options.ts";
import type { Send } from "../util/async.ts";

export const TRIM_RECORD = "dead:trim";

/** The most dead letters that are read and deleted together. */
export const TRIM_PAGE = 20;
/** Dead letters can also come without a verdict, as in a move. So the queue is checked this often. */
const MAX_GAP_MS = 7 * 86_400_000;
/** The time between two checks while a dead letter may be on its way, in milliseconds. */
const RECHECK_MS = 2_000;

interface TrimDeps {
  readonly queue: FullQueue;
  readonly send: Send;
  readonly keepDead: ResolvedOptions["keepDead"];
  /** False if the record can come due before its dead letter is stored. That job is still held then. */
  readonly isAtomic: boolean;
  /** Unix milliseconds. */
  readonly now: number;
  remove(jobs: readonly PeekedJob[]): Promise<unknown>;
}

/** Lets the verdict for a new dead letter make the record due. */
export function withTrim(verdict: Verdict, version: string): Verdict {
  return {
    ...verdict,
    writes: [...(verdict.writes ?? []), { name: TRIM_RECORD, version, value: "", dueInMs: 0 }],
  };
}

/**
 * Deletes the oldest dead letters that have to go. Returns true if the record stays due.
 *
 * @param due is the record if it is due. Otherwise this only acts if the option is new or has changed.
 */
export async function trimDead(deps: TrimDeps, due: QueueRecord | undefined): Promise<boolean> {
  const { queue, send, keepDead, now } = deps;
  const value = keepDead && JSON.stringify(keepDead);
  const read = () => send("readRecords", () => queue.readRecords({ kind: "named", names: [TRIM_RECORD] }));
  const record = due ?? (await read()).records[0];
  if (due === undefined && record?.value === value) return false;
  const mayMissOne = due && !deps.isAtomic && (await send("sizes", () => queue.sizes())).held;
  const dueInMs =
    keepDead && (due ? Math.min(await removeOldest(deps), mayMissOne ? RECHECK_MS : Infinity) : 0);
  if (due && dueInMs === 0) return true;
  const write = {
    name: TRIM_RECORD,
    ifVersion: record?.version,
    version: String(Math.floor(now)),
    value,
    dueInMs,
  };
  await send("writeRecords", () => queue.writeRecords([write], []));
  return dueInMs === 0;
}

/** Returns in how many milliseconds to go on. */
async function removeOldest({ queue, send, keepDead, now, remove }: TrimDeps): Promise<number> {
  const { forMs = Infinity, most = Infinity } = keepDead ?? {};
  const oldest = await send("peek", () => queue.peek("dead", TRIM_PAGE, { withBodies: false }));
  // Counted after the look, so that workers that trim at the same time do not delete too many.
  const count = most === Infinity ? 0 : (await send("sizes", () => queue.sizes())).dead;
  const leftMs = (job: PeekedJob): number => Math.ceil((job.diedAt ?? now) + forMs - now);
  const kept = oldest.find((job, index) => index >= count - most && leftMs(job) > 0);
  await remove(kept ? oldest.slice(0, oldest.indexOf(kept)) : oldest);
  if (kept) return Math.min(leftMs(kept), MAX_GAP_MS);
  return oldest.length < TRIM_PAGE ? MAX_GAP_MS : 0;
}
