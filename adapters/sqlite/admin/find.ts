/**
 * Finds a single job by its id.
 *
 * Generated ids are random. In a plain index, each job of a batch would change a page of its own. So their
 * index is sorted by block first: 512 neighbours in the queue share a block, and so do all delayed jobs. A
 * lookup searches each block once. The index has only the end of each id, so that a block takes few pages.
 *
 * @module
 */

import type { JobState } from "../../../src/broker.ts";
import { ALL_STATES, isUnfinished } from "../../kit/core.ts";
import type { SqlRow } from "../connection/driver.ts";
import { type Tables, TURN_WAITING } from "../tables/statements.ts";

/** A job that was found. A finished one is a row of `eddy_done`, and any other one of `eddy_jobs`. */
export interface FoundRow {
  readonly state: JobState;
  readonly row: SqlRow;
}

/** Returns the job that has this id and is in one of the states. */
export function findJob(
  tables: Tables,
  id: string,
  states: readonly JobState[],
  now: number,
): FoundRow | undefined {
  return jobsWithId(tables, id, states, now)[0] ?? doneJob(tables, id, states, now);
}

/** Returns the newest unfinished job, or else the last dead letter, or else the job that is done. */
export function newestJob(
  tables: Tables,
  id: string,
  states: readonly JobState[],
  now: number,
): FoundRow | undefined {
  const minus = (a: FoundRow, b: FoundRow, column: string): number =>
    Number(a.row[column]) - Number(b.row[column]);
  const [unfinished] = jobsWithId(tables, id, states.filter(isUnfinished), now).sort(
    (a, b) => minus(b, a, "enqueued_at") || minus(a, b, "attempts") || minus(b, a, "seq"),
  );
  if (unfinished !== undefined) return unfinished;
  const dead = tables.sql.lastDeadWithId.get(tables.queue, id);
  return (dead && jobAt(tables, Number(dead.seq), states, now)) ?? doneJob(tables, id, states, now);
}

function doneJob(tables: Tables, id: string, states: readonly JobState[], now: number): FoundRow | undefined {
  const row = states.includes("done") ? tables.sql.doneJob.get(tables.queue, id, now) : undefined;
  return row && { state: "done", row };
}

/** Returns the unfinished jobs and the oldest dead letter with this id, if they are in one of the states. */
export function jobsWithId(tables: Tables, id: string, states: readonly JobState[], now: number): FoundRow[] {
  const { sql, queue } = tables;
  const mayBeLive = states.some(isUnfinished);
  return [...(mayBeLive ? [sql.withChosenId, sql.withGeneratedId] : []), sql.deadWithId]
    .flatMap((statement) => statement.all(queue, id))
    .flatMap(({ seq }) => jobAt(tables, Number(seq), states, now) ?? [])
    .sort(
      (a, b) =>
        ALL_STATES.indexOf(a.state) - ALL_STATES.indexOf(b.state) || Number(a.row.seq) - Number(b.row.seq),
    );
}

/**
 * Returns the job in this row if it is in one of the states. Delayed jobs that are due count as ready, and so
 * do jobs that wait for others of their key.
 */
export function jobAt(
  { sql }: Tables,
  seq: number,
  states: readonly JobState[],
  now: number,
): FoundRow | undefined {
  const row = sql.look.get(seq);
  if (row === undefined) return undefined;
  const isDue = row.state === "delayed" && Number(row.due_at) <= now;
  const state = isDue || row.turn === TURN_WAITING ? "ready" : (row.state as JobState);
  return states.includes(state) ? { state, row } : undefined;
}
