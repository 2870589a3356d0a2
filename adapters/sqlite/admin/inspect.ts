import type { JobState, Overdue, PeekedJob, PeekOptions, QueueSizes } from "../../../src/broker.ts";
import { searchFor } from "../../kit/core.ts";
import { overdueOf } from "../../kit/overdue.ts";
import type { SqlRow } from "../connection/driver.ts";
import { heldRows, waitingRows } from "../delivery/leases.ts";
import { withAppended } from "../tables/appends.ts";
import { recordsDueAt } from "../tables/records.ts";
import { peekedOf, seqsOf, wantedOf } from "../tables/rows.ts";
import type { Tables } from "../tables/statements.ts";
import type { FoundRow } from "./find.ts";

/** An overview reads this many expired leases. */
const MAX_EXPIRED = 100;

/**
 * Counts the jobs of a queue. A delayed job that is due counts as ready, and so does one that waits for
 * others of its key. A job whose lease has expired still counts as held.
 */
export function sizesOf({ sql, queue, state }: Tables, now: number): QueueSizes {
  const row = sql.counts.get(queue) ?? {};
  const due = Number(sql.countDue.get(queue, now)?.jobs);
  const waiting = Number(row.waiting);
  const { pausedUntil, rules } = state;
  const next =
    sql.nextReady.get(queue, 1) ?? sql.dueRows.get(queue, now, 1) ?? sql.firstWaiting.get(queue, 0, 1);
  return {
    ready: Number(row.ready) + due + waiting,
    delayed: Number(row.delayed) - due,
    // Jobs that are being moved have the queue's negative number.
    held: Number(sql.held.get(queue)?.jobs) + Number(sql.held.get(-queue)?.jobs),
    dead: Number(row.dead),
    paused: pausedUntil > now,
    ...(next && { oldestAt: Number(sql.look.get(Number(next.seq))?.enqueued_at) }),
    ...(pausedUntil > now && pausedUntil < Infinity && { pauseEndsInMs: pausedUntil - now }),
    ...(waiting > 0 && { waiting }),
    ...(Object.keys(rules).length > 0 && { rules }),
  };
}

export function overdueIn(tables: Tables, { ready, held }: QueueSizes, now: number): Overdue {
  const { sql, queue } = tables;
  const delayed = ready > 0 && !sql.nextReady.get(queue, 1) ? sql.nextDue.get(queue) : undefined;
  // A lease may have only cancelled jobs.
  const expired = held > 0 ? sql.runOut.all(queue, now, MAX_EXPIRED) : [];
  const lease = expired.find((row) => seqsOf(row.held)?.length);
  return overdueOf(now, {
    job: delayed && Number(delayed.due_at),
    record: recordsDueAt(tables),
    lease: lease && Number(lease.until),
  });
}

/**
 * Returns up to `limit` jobs of a state, in the order in which they would be claimed. Changes nothing. It
 * searches only held and finished jobs. For the others see `search.ts`.
 */
export function peekJobs(
  tables: Tables,
  state: JobState,
  limit: number,
  { withBodies = true, bodyBytes, search = "", withoutPaced }: PeekOptions,
  now: number,
): PeekedJob[] {
  const rows =
    withoutPaced && state === "delayed"
      ? tables.sql.peekUnpaced.all(tables.queue, now, limit)
      : rowsInState(tables, state, limit, search, now);
  return rows.map((row) => peekedJobOf(tables, { state, row }, withBodies, bodyBytes));
}

/** Returns a row as a lookup shows it, which is with its signals. */
export function foundJobOf(tables: Tables, { state, row }: FoundRow, withBody: boolean): PeekedJob {
  return peekedJobOf(tables, { state, row: tables.sql.mailboxes.withSignals(row) }, withBody);
}

/** Returns a row as users see it. Reads only as much of its body as is wanted. */
export function peekedJobOf(
  { sql }: Tables,
  { state, row }: FoundRow,
  withBody: boolean,
  bodyBytes?: number,
): PeekedJob {
  const [all, start, n] =
    state === "done" ? [sql.doneBody, sql.doneBodyStart, row.n] : [sql.body, sql.bodyStart, row.seq];
  const body = () => (bodyBytes === undefined ? all.get(Number(n)) : start.get(bodyBytes, Number(n)));
  const whole =
    state === "held" ? withAppended(sql, row) : state === "dead" ? sql.mailboxes.withSignals(row) : row;
  return peekedOf(whole, withBody ? body()?.body : "", state);
}

/** Returns the rows of up to `limit` jobs of a state, without their bodies. */
function rowsInState(
  tables: Tables,
  state: JobState,
  limit: number,
  search: string,
  now: number,
): readonly SqlRow[] {
  const { sql, queue } = tables;
  switch (state) {
    case "ready": {
      const rows: SqlRow[] = [];
      for (const level of [0, 1, 2]) {
        // Not `push(...rows)`, because a call cannot have that many arguments.
        for (const row of sql.peekReady.all(queue, level, limit - rows.length)) rows.push(row);
        for (const row of sql.peekDue.all(queue, level, now, limit - rows.length)) rows.push(row);
      }
      return rows.concat(waitingRows(tables, limit - rows.length));
    }
    case "delayed":
      return sql.peekDelayed.all(queue, now, limit);
    case "held": {
      const matches = searchFor(search);
      return heldRows(tables)
        .filter(({ id, key }) => matches({ id: String(id), key: String(key ?? "") }))
        .sort((a, b) => Number(a.level) - Number(b.level) || Number(a.seq) - Number(b.seq))
        .slice(0, limit);
    }
    case "dead":
      return sql.peekDead.all(queue, limit);
    case "done":
      return sql.peekDone.all(queue, now, ...wantedOf(search), limit);
  }
}
