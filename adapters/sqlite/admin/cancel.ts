/**
 * Cancels jobs. The handler of a held job may still run, so that job's row stays, and keeps its key's turn.
 * Its lease lists it as `stopping` until a verdict arrives or the lease ends.
 *
 * @module
 */
import { UNFINISHED } from "../../kit/core.ts";
import { seqsOf } from "../tables/rows.ts";
import type { Tables } from "../tables/statements.ts";
import { type FoundRow, findJob } from "./find.ts";
import { notifyRelatives, removeJob } from "./manage.ts";

/** Deletes a job, unless it is done. */
export function cancelJob(tables: Tables, { state, row }: FoundRow, now: number): void {
  if (state !== "done") tables.sql.groups.countDeleted(row);
  if (state === "held") {
    notifyRelatives(tables, row);
    cancelHeld(tables, Number(row.seq), now);
  } else if (state !== "done") removeJob(tables, Number(row.seq), now);
}

/** Deletes all unfinished jobs with this id. Each may give the next one its key's turn, and so a new `seq`. */
export function cancelUnfinished(tables: Tables, id: string, now: number): void {
  const next = (): FoundRow | undefined => findJob(tables, id, UNFINISHED, now);
  for (let job = next(); job !== undefined; job = next()) cancelJob(tables, job, now);
}

function cancelHeld(tables: Tables, seq: number, now: number): void {
  const { sql, queue } = tables;
  const job = sql.heldId.get(seq);
  if (typeof job?.dedupe_ms === "number") sql.forgetSeen.run(queue, "job", String(job.id));
  sql.markCancelled.run(now, seq);
  sql.forgetAppended.run(seq);
  for (const lease of sql.heldLists.all(queue)) {
    const held = new Set(seqsOf(lease.held));
    if (!held.delete(seq)) continue;
    sql.setHeld.run(JSON.stringify([...held]), Number(lease.n));
    setStopping(tables, Number(lease.n), [...(seqsOf(lease.stopping) ?? []), seq]);
  }
}

/** Stores the cancelled jobs of a lease that have no verdict yet, with their ids for renewals. */
export function setStopping({ sql }: Tables, lease: number, seqs: readonly number[]): void {
  const ids = seqs.map((seq) => sql.heldId.get(seq)?.id);
  sql.setStopping.run(JSON.stringify(seqs), ids.length > 0 ? JSON.stringify(ids) : null, lease);
}

/** Call when the handler of a cancelled job has ended or lost its lease. Other jobs may run then. */
export function endCancelled(tables: Tables, seq: number, now: number): void {
  removeJob(tables, seq, now);
  if (tables.state.rules.running !== undefined) tables.hasNews = true;
}
