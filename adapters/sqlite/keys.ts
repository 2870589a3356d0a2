/**
 * Jobs with the same key take turns (see `NewJob.key`). One is up next, and the others wait in line. The
 * column `turn` says which. There are no counters that could be wrong after a crash.
 *
 * A job that waits in line has the state `held`, though no lease holds it. So claims do not see it.
 *
 * @module
 */
import { nextOfKeyAt } from "../kit/rate.ts";
import type { SqlRow } from "./driver.ts";
import { type Tables, TURN_NEXT, TURN_WAITING } from "./statements.ts";

/** Where a job of a key is put. */
interface Place {
  readonly state: "ready" | "delayed" | "held";
  readonly dueAt: number | null;
  readonly turn: number;
}

const IN_LINE: Place = { state: "held", dueAt: null, turn: TURN_WAITING };
const READY: Place = { state: "ready", dueAt: null, turn: TURN_NEXT };

/** Returns the place of a new job that has a key. */
export function placeOfNew(tables: Tables, key: string, now: number): Place {
  const { hasNext, first } = lineOf(tables, key);
  return (!hasNext && first === undefined && placeOfNext(tables, key, now)) || IN_LINE;
}

/** Makes the next job of a key ready, if it is its turn. Returns true if it was. */
export function callNext(tables: Tables, key: string, now: number): boolean {
  const { hasNext, first } = lineOf(tables, key);
  const place = hasNext || first === undefined ? undefined : placeOfNext(tables, key, now);
  if (place === undefined) return false;
  tables.sql.call.run(place.state, place.dueAt, first as number);
  tables.hasNews = true;
  return true;
}

/** Call when a job of the key was acked. The next one is ready already, unless a limit kept it back. */
export function callAfterAck(tables: Tables, key: string, now: number): void {
  const { running, ordered } = tables.state.rules.perKey ?? {};
  if (running !== undefined || ordered) callNext(tables, key, now);
}

/** Does the same for each key with waiting jobs. Call it when the rules have changed. */
export function callAll(tables: Tables, now: number): void {
  const { sql, queue } = tables;
  for (let key = ""; ; ) {
    const next = sql.nextKey.get(queue, key);
    if (next === undefined) return;
    key = String(next.key);
    callNext(tables, key, now);
  }
}

/**
 * Makes a job ready if it waits in line, but is the first one there. Call with its row when it was put behind
 * the others. Returns the row.
 */
export function callIfFirst(tables: Tables, row: SqlRow | undefined, now: number): SqlRow | undefined {
  if (row?.turn === TURN_WAITING) callNext(tables, String(row.key), now);
  return row;
}

/** Returns whether a job of a key is up next, and the first one in line. */
function lineOf({ sql, queue }: Tables, key: string): { hasNext: boolean; first: number | undefined } {
  const line = sql.lineOfKey.get(queue, key, queue, key);
  return { hasNext: line?.has_next === 1, first: typeof line?.first === "number" ? line.first : undefined };
}

/** Call when a job of a key was claimed, so that it counts for the key's rate. */
export function countTurn(tables: Tables, key: string, now: number): void {
  const { sql, queue, state } = tables;
  const { rate } = state.rules.perKey ?? {};
  if (rate === undefined) return;
  const nextAt = nextOfKeyAt(rate, readyAt(tables, key, now), now);
  const answer = `${nextAt} ${now} ${rate.perMs / rate.jobs}`;
  // The time still counts for a little while when it has passed.
  sql.see.run(queue, "key", key, Math.ceil(nextAt + rate.perMs), answer);
}

/** Returns when the present rate allows the next job of a key. */
function readyAt({ sql, queue, state }: Tables, key: string, now: number): number {
  const { rate } = state.rules.perKey ?? {};
  if (rate === undefined) return 0;
  const answer = String(sql.seen.get(queue, "key", key)?.answer ?? 0);
  // Version 4 stored only the first number.
  const [nextAt = 0, claimedAt = now, intervalMs = Infinity] = answer.split(" ").map(Number);
  const isLooser = rate.perMs / rate.jobs < intervalMs;
  return isLooser ? Math.min(nextAt, nextOfKeyAt(rate, claimedAt, claimedAt)) : nextAt;
}

/** Brings forward the jobs that an earlier rate has delayed. Call it when the rules have changed. */
export function applyNewRate(tables: Tables, now: number): void {
  const { sql, queue } = tables;
  for (const row of sql.paced.all(queue)) {
    const at = Math.max(now, Math.ceil(readyAt(tables, String(row.key), now)));
    if (at < Number(row.due_at)) sql.setDue.run(at, Number(row.seq));
  }
}

/**
 * Returns the place of a job that would be the next of its key. Returns undefined if too many jobs of the key
 * run.
 */
function placeOfNext(tables: Tables, key: string, now: number): Place | undefined {
  const { sql, queue, state } = tables;
  const { running, rate, ordered } = state.rules.perKey ?? {};
  const most = ordered ? 1 : running;
  if (most !== undefined && Number(sql.runningOfKey.get(queue, key)?.n) >= most) return undefined;
  if (rate === undefined) return READY;
  const at = Math.ceil(readyAt(tables, key, now));
  return at <= now ? READY : { state: "delayed", dueAt: at, turn: TURN_NEXT };
}
