/**
 * Ids chosen by the caller (see `NewJob.dedupe`). While a job waits, is delayed or runs, its row keeps the id
 * taken. After that, a row of `eddy_seen` keeps the id taken for the rest of its window, and has the key.
 *
 * @module
 */
import type { Delivery } from "../../../src/broker.ts";
import { isOtherKey } from "../../kit/core.ts";
import type { SqlRow } from "../connection/driver.ts";
import { dueTime } from "../tables/clock.ts";
import type { Statements, Tables } from "../tables/statements.ts";

/** The column `dedupe_ms` of a job that holds its id only while it waits or is delayed. */
export const UNTIL_STARTED = -1;

/** Ends the token of a delivery whose job holds its id. Settling other jobs then needs no extra statement. */
const HOLDS_ID = "i";

/** Marks the token of a delivery whose job had a mailbox when it was claimed, for the same reason. */
const HAD_MAILBOX = "m";

export function tokenOf({ seq, dedupe_ms, mailbox }: SqlRow): string {
  const start = typeof mailbox === "number" ? `${seq}${HAD_MAILBOX}` : String(seq);
  return typeof dedupe_ms === "number" && dedupe_ms !== UNTIL_STARTED ? `${start}${HOLDS_ID}` : start;
}

export function hadMailbox({ token }: Delivery): boolean {
  return token.includes(HAD_MAILBOX);
}

export function seqOf({ token }: Delivery): number {
  return Number.parseInt(token, 10);
}

export function holdsId({ token }: Delivery): boolean {
  return token.endsWith(HOLDS_ID);
}

/** Returns the jobs that hold the id and have not ended, or else the ended one whose window still runs. */
export function holdersOf({ sql, queue }: Tables, id: string, now: number): readonly SqlRow[] {
  const jobs = sql.holdersOfId.all(queue, id);
  if (jobs.length > 0) return jobs;
  const seen = sql.seen.get(queue, "job", id);
  return seen !== undefined && Number(seen.until) > now ? [{ key: seen.answer ?? null }] : [];
}

/** True if one of these jobs has another key than this one. */
export function hasOtherKey(rows: readonly SqlRow[], key: string | undefined): boolean {
  return rows.some((row) => isOtherKey(row.key as string | null | undefined, key));
}

/** Starts the window of a job's id. Call it just before the job's row is removed or becomes a dead letter. */
export function startWindow({ sql, queue }: Tables, seq: number, now: number, leastMs = 0): void {
  const row = sql.heldId.get(seq);
  if (row === undefined) return;
  const windowMs = Number(row.dedupe_ms);
  const key = typeof row.key === "string" ? row.key : null;
  if (leastMs > windowMs) sql.keepId.run(queue, String(row.id), dueTime(now, leastMs), key);
  else sql.see.run(queue, "job", String(row.id), now + windowMs, key);
}

export function forgetSeen(sql: Statements, now: number, most: number): void {
  for (const row of sql.oldSeen.all(now, most)) {
    sql.forgetSeen.run(Number(row.queue), String(row.kind), String(row.key));
  }
}
