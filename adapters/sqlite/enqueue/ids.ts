/**
 * Ids chosen by the caller (see `NewJob.dedupe`). While a job waits, is delayed or runs, its row keeps the id
 * taken. After that, a row of `eddy_seen` keeps the id taken for the rest of its window.
 *
 * @module
 */
import type { Delivery } from "../../../src/broker.ts";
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

/** True if a job that has not ended holds the id, or if the window of one that has ended still runs. */
export function isTaken({ sql, queue }: Tables, id: string, now: number): boolean {
  if (sql.holdersOfId.get(queue, id) !== undefined) return true;
  const seen = sql.seen.get(queue, "job", id);
  return seen !== undefined && Number(seen.until) > now;
}

/** Starts the window of a job's id. Call it just before the job's row is removed or becomes a dead letter. */
export function startWindow({ sql, queue }: Tables, seq: number, now: number, leastMs = 0): void {
  const row = sql.heldId.get(seq);
  if (row === undefined) return;
  const windowMs = Number(row.dedupe_ms);
  if (leastMs > windowMs) sql.keepId.run(queue, String(row.id), dueTime(now, leastMs));
  else sql.see.run(queue, "job", String(row.id), now + windowMs, null);
}

export function forgetSeen(sql: Statements, now: number, most: number): void {
  for (const row of sql.oldSeen.all(now, most)) {
    sql.forgetSeen.run(Number(row.queue), String(row.kind), String(row.key));
  }
}
