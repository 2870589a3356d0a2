import type { RenewResult } from "../../../src/broker.ts";
import { REMEMBER_LEASE_MS } from "../../kit/remembered.ts";
import { endCancelled } from "../admin/cancel.ts";
import type { SqlRow, SqlStatement } from "../connection/driver.ts";
import { joinAppended, withAppended } from "../tables/appends.ts";
import { blame } from "../tables/oversized.ts";
import { deliveryOf, seqsOf } from "../tables/rows.ts";
import type { Tables } from "../tables/statements.ts";

/** The number of forgotten leases that a claim deletes. More than it adds, so they cannot pile up. */
const FORGET_PER_CLAIM = 8;

/**
 * A row of a lease. While the lease is held, `until` is its deadline, and `held` lists the `seq`s of
 * deliveries that are not settled. After its end, `until` is how long it is remembered, and `held` lists the
 * deliveries that were lost. `held` is undefined if all were, as for a lease that was abandoned before its
 * claim arrived.
 */
interface LeaseRow {
  readonly n: number;
  readonly ended: boolean;
  readonly held: readonly number[] | undefined;
  /** The cancelled jobs that have no verdict yet. */
  readonly stopping: readonly number[];
  /** False if `eddy_appends` is empty. Settling then needs no extra statement. */
  readonly mayHaveAppends: boolean;
  /** True if one of its jobs may have got a signal since the claim. */
  readonly isSignalled: boolean;
}

/** Returns the row of a lease that was claimed or abandoned, if it is remembered. */
export function findLease({ sql, queue }: Tables, id: string): LeaseRow | undefined {
  const row = sql.lease.get(queue, id);
  if (row === undefined) return undefined;
  return {
    n: Number(row.n),
    ended: row.ended === 1,
    held: seqsOf(row.held),
    stopping: seqsOf(row.stopping) ?? [],
    mayHaveAppends: row.any_appended !== null,
    isSignalled: row.signalled === 1,
  };
}

export function startLease(
  { sql, queue }: Tables,
  id: string,
  seqs: readonly number[],
  deadline: number,
): void {
  sql.addLease.run(queue, id, 0, deadline, JSON.stringify(seqs));
}

/** Updates the deliveries of a lease after some of them were settled. */
export function keepHeld({ sql }: Tables, n: number, held: readonly number[]): void {
  sql.setHeld.run(JSON.stringify(held), n);
}

/** Ends a lease. Later verdicts on the given deliveries will be `lost`, and those on others `done`. */
export function endLease({ sql }: Tables, n: number, lost: readonly number[], now: number): void {
  sql.endLease.run(now + REMEMBER_LEASE_MS, JSON.stringify(lost), n);
}

export function extendLease({ sql, queue }: Tables, id: string, deadline: number): RenewResult {
  const row = sql.extendLease.get(deadline, queue, id);
  if (row === undefined) return "lost";
  return typeof row.cancelled === "string" ? { cancelled: JSON.parse(row.cancelled) as string[] } : "held";
}

/** Releases all jobs of a lease, and blocks its id. */
export function abandonLease(tables: Tables, id: string, now: number): void {
  const lease = findLease(tables, id);
  if (lease === undefined) {
    tables.sql.addLease.run(tables.queue, id, 1, now + REMEMBER_LEASE_MS, null);
  } else if (!lease.ended && lease.held !== undefined) {
    letGo(tables, lease.n, lease.held, lease.stopping, now);
    for (const seq of lease.held) tables.sql.release.run(seq);
    endLease(tables, lease.n, lease.held, now);
  }
}

/**
 * Ends expired leases, earliest first, until at least `most` jobs or `mostBytes` were taken back. Those jobs
 * are suspects now.
 */
export function takeBackRunOut(tables: Tables, now: number, most: number, mostBytes: number): void {
  const { sql, queue } = tables;
  let moved = 0;
  let bytes = 0;
  for (const row of sql.runOut.all(queue, now, most)) {
    if (moved >= most || bytes >= mostBytes) return;
    const held = seqsOf(row.held) ?? [];
    letGo(tables, Number(row.n), held, seqsOf(row.stopping) ?? [], now);
    for (const seq of held) bytes += Number(sql.takeBack.get(seq)?.bytes ?? 0);
    endLease(tables, Number(row.n), held, now);
    moved += held.length;
  }
}

/** Call before a lease ends whose jobs have no verdicts. */
function letGo(
  tables: Tables,
  n: number,
  held: readonly number[],
  stopping: readonly number[],
  now: number,
): void {
  const { sql } = tables;
  for (const seq of stopping) endCancelled(tables, seq, now);
  for (const seq of held) {
    try {
      joinAppended(sql, seq);
    } catch (error) {
      throw blame(error, () => ({
        delivery: deliveryOf({ ...sql.job.get(seq) }, String(sql.leaseId.get(n)?.id)),
        verdict: { kind: "release" },
      }));
    }
  }
}

export function forgetLeases({ sql, queue }: Tables, now: number): void {
  for (const row of sql.oldLeases.all(queue, now, FORGET_PER_CLAIM)) sql.forgetLease.run(Number(row.n));
}

/** Returns the rows of some jobs, in the order of the list. */
export function jobRows({ sql }: Tables, seqs: readonly number[]): SqlRow[] {
  return rowsAt(sql.job, seqs).map((row) => withAppended(sql, row));
}

/** Returns the rows of all held jobs, without their bodies. */
export function heldRows({ sql, queue }: Tables): SqlRow[] {
  const seqs = sql.heldLists.all(queue).flatMap((row) => seqsOf(row.held) ?? []);
  return rowsAt(sql.look, seqs);
}

/** Returns the first rows of jobs that wait for others of their key, without their bodies. */
export function waitingRows({ sql, queue }: Tables, most: number, afterSeq = 0): SqlRow[] {
  const seqs = sql.firstWaiting.all(queue, afterSeq, most).map((row) => Number(row.seq));
  return rowsAt(sql.look, seqs);
}

function rowsAt(statement: SqlStatement, seqs: readonly number[]): SqlRow[] {
  return seqs.flatMap((seq): SqlRow[] => {
    const row = statement.get(seq);
    return row === undefined ? [] : [row];
  });
}
