/**
 * Jobs that an urgent signal lets past the rates. See `URGENT` in `port/signals.ts`.
 *
 * @module
 */
import { hasRate } from "../../kit/core.ts";
import type { SqlRow } from "../connection/driver.ts";
import type { Tables } from "../tables/statements.ts";
import { callNext } from "./keys.ts";

/** Takes an urgent job, if one may run. Call it before a claim takes other jobs. */
export function takeUrgent(tables: Tables, now: number): SqlRow | undefined {
  if (!mayHaveUrgent(tables)) return undefined;
  const { sql, queue } = tables;
  // An urgent job runs in the place of these, so they return to their key's line.
  for (const { seq } of sql.overtaken.all(queue, queue, ...maxOfKey(tables))) {
    sql.endTurn.run(Number(seq));
    sql.becomeReady.get(Number(seq));
  }
  const first = firstUrgent(tables);
  const row = first && sql.holdUrgent.get(Number(first.seq));
  if (typeof row?.key === "string") callNext(tables, row.key, now);
  return row;
}

/** Returns when a claim may find an urgent job, in Unix milliseconds. */
export function nextUrgentAt(tables: Tables, now: number): number {
  if (!mayHaveUrgent(tables)) return Infinity;
  if (firstUrgent(tables) !== undefined) return now;
  const { sql, queue } = tables;
  return Math.min(
    Number(sql.urgentDue.get(queue)?.due_at ?? Infinity),
    Number(sql.nextEnd.get(queue)?.until ?? Infinity),
  );
}

function mayHaveUrgent({ sql, queue, state: { rules, hasKeyLimits } }: Tables): boolean {
  if (!(hasRate(rules) || hasKeyLimits) || sql.anyUrgent.get(queue) === undefined) return false;
  const { jobs, stopping } = sql.held.get(queue) ?? {};
  return Number(jobs) + Number(stopping) < (rules.running ?? Infinity);
}

function firstUrgent(tables: Tables): SqlRow | undefined {
  const { sql, queue, state } = tables;
  const max = maxOfKey(tables);
  return (
    sql.urgentInTurn.get(queue, ...max) ??
    (state.rules.perKey?.ordered ? undefined : sql.urgentInLine.get(queue, ...max))
  );
}

/** Returns the parameters for `MAX_OF_KEY` in tables/statements.ts. */
function maxOfKey({ state: { rules } }: Tables): [ordered: 1 | null, running: number] {
  return [rules.perKey?.ordered ? 1 : null, rules.perKey?.running ?? Number.MAX_SAFE_INTEGER];
}
