import { type ClearedState, PARENT_HEADER } from "../../../src/broker.ts";
import { messagesOfDeleted } from "../../kit/messages.ts";
import type { SqlRow } from "../connection/driver.ts";
import { callIfFirst, callNext } from "../limits/keys.ts";
import { headersOf } from "../tables/rows.ts";
import { type Tables, TURN_WAITING } from "../tables/statements.ts";
import { type FoundRow, jobsWithId } from "./find.ts";
import { inSlice } from "./slices.ts";

/**
 * Returns a `seq` that separates the jobs that are there from later ones. It is above all existing ones and
 * will never be used again. A row of queue 0 remembers it, even when all jobs before it are gone. Call within
 * a transaction.
 */
export function drawLine({ sql }: Tables): number {
  return Number((sql.moveLine.get() ?? sql.addLine.get())?.seq);
}

/**
 * Returns the `seq` just below the last one.
 * Jobs up to it can be removed before the line is drawn, without any `seq` being used twice.
 */
export function belowLast({ sql }: Tables): number {
  return Number(sql.lastSeq.get()?.seq ?? 0) - 1;
}

/**
 * Removes up to `rows` jobs of some states below the line, as they were at `startedAt`. Returns how many, or
 * 0 if none are left. Call within a transaction.
 */
export function clearSlice(
  tables: Tables,
  states: ReadonlySet<ClearedState>,
  line: number,
  startedAt: number,
  rows: number,
): number {
  const { sql, queue } = tables;
  const remove = { get: (seq: number) => sql.groups.countDeleted(removeJob(tables, seq, startedAt)) };
  let cleared = 0;
  // Remove jobs that wait for their key first, then paced and due ones, before they can move beyond the line.
  if (states.has("ready")) {
    cleared += inSlice(sql.waitingUpTo.all(queue, line, rows), remove);
    if (cleared === 0) cleared += inSlice(sql.pacedUpTo.all(queue, line, rows), remove);
    if (cleared === 0) cleared += inSlice(sql.dueUpTo.all(queue, startedAt, line, rows), remove);
    if (cleared === 0) cleared += inSlice(sql.readyUpTo.all(queue, line, rows), remove);
  }
  if (cleared === 0 && states.has("delayed")) {
    cleared += inSlice(sql.delayedUpTo.all(queue, startedAt, line, rows), remove);
  }
  if (cleared === 0 && states.has("dead")) {
    cleared += inSlice(sql.deadUpTo.all(queue, line, rows), remove);
  }
  return cleared;
}

/**
 * Removes the parents and children of a slice's jobs, if the clear includes them. Returns how many. Otherwise
 * a child's answer would wake its parent, which would move beyond the line and stay.
 */
export function clearRelatives(
  tables: Tables,
  states: readonly ClearedState[],
  line: number,
  startedAt: number,
): number {
  const { mailboxes, groups, pacedOfKey } = tables.sql;
  const isPaced = ({ key, seq }: SqlRow): boolean =>
    typeof key === "string" && pacedOfKey.all(tables.queue, key).some((paced) => paced.seq === seq);
  const isIncluded = ({ state, row }: FoundRow): boolean =>
    states.includes(state === "delayed" && isPaced(row) ? "ready" : (state as ClearedState));
  let cleared = 0;
  // The list grows with each job that is removed.
  for (const { queue, id } of mailboxes.messages) {
    if (queue !== tables.name) continue;
    const seq = jobsWithId(tables, id, [...states, "delayed"], startedAt).find(isIncluded)?.row.seq;
    if (typeof seq !== "number" || seq > line) continue;
    groups.countDeleted(removeJob(tables, seq, startedAt));
    cleared += 1;
  }
  return cleared;
}

/** Removes a job, frees its id and its turn, and notifies its parent and children. */
export function removeJob(tables: Tables, seq: number, now: number): SqlRow | undefined {
  const { sql, queue } = tables;
  const row = sql.clear.get(seq);
  if (row !== undefined) notifyRelatives(tables, row);
  if (typeof row?.dedupe_ms === "number") sql.forgetSeen.run(queue, "job", String(row.id));
  if (typeof row?.turn === "number" && row.turn !== TURN_WAITING) callNext(tables, String(row.key), now);
  return row;
}

/** Deletes the mailbox of a cancelled, cleared or replaced job, and notifies its parent and children. */
export function notifyRelatives(tables: Tables, row: SqlRow): void {
  const { mailboxes } = tables.sql;
  const children = mailboxes.delete(row)?.children;
  if (children === undefined && !String(row.headers).includes(PARENT_HEADER)) return;
  const sender = { queue: tables.name, id: String(row.id) };
  for (const message of messagesOfDeleted(sender, headersOf(row.headers) ?? {}, children))
    mailboxes.messages.push({ ...message, isSenderDeleted: true });
}

/**
 * Removes the jobs that hold this id only while they wait, unless another job holds it until that one has
 * ended.
 */
export function removeWaiting(tables: Tables, id: string, now: number): void {
  const [first, ...others] = tables.sql.holdersOfId.all(tables.queue, id);
  if (first === undefined || [first, ...others].some(({ lasts }) => lasts === 1)) return;
  removeJob(tables, Number(first.seq), now);
  // The next job may have got its key's turn now, and with it a new `seq`.
  if (others.length > 0) removeWaiting(tables, id, now);
}

/**
 * Requeues up to `rows` dead letters below the line, oldest first. Returns how many, or 0 if none are left.
 * Call within a transaction.
 */
export function redriveSlice(
  tables: Tables,
  ids: readonly string[] | undefined,
  line: number,
  now: number,
  rows: number,
): number {
  const { sql, queue } = tables;
  const found =
    ids === undefined
      ? sql.deadUpTo.all(queue, line, rows)
      : sql.deadNamed.all(queue, line, JSON.stringify(ids), rows);
  return inSlice(found, {
    get: (seq) => callIfFirst(tables, sql.groups.count(sql.revive.get(seq), "revived"), now),
  });
}

/** Makes a delayed job or a dead letter ready. Returns false for other jobs, which stay as they are. */
export function runJobNow(tables: Tables, { state, row }: FoundRow, now: number): boolean {
  if (state !== "delayed" && state !== "dead") return false;
  if (state === "dead") tables.sql.groups.count(row, "revived");
  const { becomeReady, revive } = tables.sql;
  callIfFirst(tables, (state === "delayed" ? becomeReady : revive).get(Number(row.seq)), now);
  return true;
}
