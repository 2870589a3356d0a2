/**
 * Moves jobs to another queue, and takes in those of others.
 *
 * The jobs of a batch stay in `eddy_jobs`, but their column `queue` is negative, so no other statement finds
 * them. A lease without an end lists them.
 *
 * @module
 */

import type { MovedBatch, MovedJob } from "../../../src/broker.ts";
import { withoutTakenId } from "../../kit/core.ts";
import { levelOf } from "../../kit/levels.ts";
import { MAX_MOVED_BYTES } from "../../kit/offers.ts";
import { REMEMBER_BATCH_MS } from "../../kit/remembered.ts";
import type { SqlRow, SqlStatement } from "../connection/driver.ts";
import { startLease, takeBackRunOut } from "../delivery/leases.ts";
import { seenRowsOf } from "../enqueue/enqueue.ts";
import { forgetSeen, hasOtherKey, holdersOf, UNTIL_STARTED } from "../enqueue/ids.ts";
import { callNext, placeOfNew } from "../limits/keys.ts";
import { waitInForce } from "../messages/signals.ts";
import { forgetDone } from "../tables/done.ts";
import { peekedOf, storedBody, storedHeaders } from "../tables/rows.ts";
import { Tables } from "../tables/statements.ts";
import { inSlice } from "./slices.ts";

/** Makes the next batch, unless there is one. Call within a transaction. See `BrokerQueue.moveOut`. */
export function moveOut(
  tables: Tables,
  limit: number,
  arrivedId: string | undefined,
  now: number,
): MovedBatch | undefined {
  const { sql, queue } = tables;
  if (limit === 0) takeBackRunOut(tables, now, Number.MAX_SAFE_INTEGER, MAX_MOVED_BYTES);
  const batch = sql.batch.get(-queue);
  const seqs = batch === undefined ? [] : (JSON.parse(String(batch.held)) as number[]);
  if (batch !== undefined && batch.id !== arrivedId) {
    return { id: String(batch.id), jobs: seqs.map((seq) => movedJob(tables, seq)) };
  }
  for (const seq of seqs) {
    sql.mailboxes.delete(sql.mailboxOf.get(seq) ?? {});
    sql.remove.run(seq);
  }
  if (batch !== undefined) sql.forgetLease.run(Number(batch.n));
  return limit > 0 ? newBatch(tables, limit, now) : undefined;
}

function newBatch(tables: Tables, limit: number, now: number): MovedBatch | undefined {
  takeBackRunOut(tables, now, limit, MAX_MOVED_BYTES);
  const { sql, queue } = tables;
  const rows: SqlRow[] = [];
  // Reads only their numbers. The saved work of all these jobs might not fit into memory.
  const add = (statement: SqlStatement, ...params: number[]): number =>
    rows.push(...statement.all(queue, ...params, limit - rows.length));
  for (const level of [0, 1, 2]) add(sql.firstReady, level);
  add(sql.dueRows, now);
  add(sql.firstWaiting, 0);
  add(sql.delayedUpTo, now, Number.MAX_SAFE_INTEGER);
  add(sql.deadUpTo, Number.MAX_SAFE_INTEGER);
  if (rows.length === 0) return undefined;
  const keys = new Set<string>();
  const putAside = (seq: number) => {
    const row = sql.putAside.get(seq);
    if (typeof row?.dedupe_ms === "number") sql.forgetSeen.run(queue, "job", String(row.id));
    if (typeof row?.key === "string") keys.add(row.key);
    return row;
  };
  const count = inSlice(rows, { get: putAside }, MAX_MOVED_BYTES);
  // Only after all rows are put aside, because a key's next job gets a new `seq` with its turn.
  for (const key of keys) callNext(tables, key, now);
  const id = crypto.randomUUID();
  const seqs = rows.slice(0, count).map((row) => Number(row.seq));
  startLease(new Tables(sql, -queue), id, seqs, Number.MAX_SAFE_INTEGER);
  return { id, jobs: seqs.map((seq) => movedJob(tables, seq)) };
}

function movedJob(tables: Tables, seq: number): MovedJob {
  const { wholeJob, mailboxes } = tables.sql;
  const row = mailboxes.withSignals(wholeJob.get(seq) as SqlRow);
  const wait = waitInForce(tables, row);
  // A job that waits for its key has the state `held`.
  const state = row.state === "dead" || row.state === "delayed" ? row.state : "ready";
  const { state: _, ref: _ref, ...job } = peekedOf(row, row.body, state);
  return {
    ...job,
    ...(wait && { wait }),
    dedupe: row.dedupe_ms !== null,
    ...(row.dedupe_ms === UNTIL_STARTED && { unique: "untilStarted" }),
  };
}

/** Adds the jobs of a batch, unless it was added before. Call within a transaction. */
export function moveIn(tables: Tables, { id, jobs }: MovedBatch, now: number, windowMs: number): number {
  const { sql, queue } = tables;
  const before = sql.seen.get(queue, "batch", id);
  if (before !== undefined) return Number(before.answer);
  let added = 0;
  const inTheWayOf = ({ id, dedupe, unique, diedAt }: MovedJob): readonly SqlRow[] =>
    dedupe && unique === undefined && diedAt === undefined ? holdersOf(tables, id, now) : [];
  for (const moved of jobs) {
    const job: MovedJob = hasOtherKey(inTheWayOf(moved), moved.key)
      ? { ...moved, ...withoutTakenId({ ...moved, delayMs: 0 }), dueAt: 0 }
      : moved;
    const { key, dueAt = 0, diedAt } = job;
    const isDead = diedAt !== undefined;
    if (inTheWayOf(job).length > 0) {
      sql.groups.count({ headers: storedHeaders(job.headers) }, "done");
      continue;
    }
    if (job.dedupe) forgetDone(tables, job.id);
    const isDelayed = !isDead && dueAt > now;
    const place = key === undefined || isDead || isDelayed ? undefined : placeOfNew(tables, key, now);
    sql.addMoved.run(
      queue,
      isDead ? "dead" : isDelayed ? "delayed" : (place?.state ?? "ready"),
      levelOf(job.priority),
      job.enqueuedAt,
      isDelayed ? dueAt : (place?.dueAt ?? null),
      job.id,
      storedHeaders(job.headers),
      storedBody(job.body),
      job.dedupe ? (job.unique === undefined ? windowMs : UNTIL_STARTED) : null,
      job.saved ?? null,
      key ?? null,
      place?.turn ?? null,
      job.attempts,
      job.error ?? null,
      diedAt ?? null,
      isDelayed ? dueAt : null,
      job.signals || job.wait ? sql.mailboxes.add(job.signals, job.wait) : null,
    );
    added += 1;
  }
  forgetSeen(
    sql,
    now,
    jobs.reduce((sum, job) => sum + seenRowsOf(job), 1),
  );
  sql.see.run(queue, "batch", id, now + REMEMBER_BATCH_MS, String(added));
  tables.hasNews = true;
  return added;
}
