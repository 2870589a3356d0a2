/**
 * Reads and writes the records of a queue. Call each function within a transaction.
 *
 * @module
 */
import type {
  QueueRecord,
  RecordPage,
  RecordQuery,
  RecordSummary,
  RecordWrite,
} from "../../../src/broker.ts";
import { limitOf, pageOf, recordSummaryOf } from "../../kit/records.ts";
import type { Tables } from "./statements.ts";

export function readRecords({ sql, queue }: Tables, query: RecordQuery, now: number): RecordPage {
  const read = (name: string): QueueRecord | undefined => {
    const row = sql.records.get.get(queue, name);
    return row && { name, version: String(row.version), value: String(row.value) };
  };
  if (query.kind === "named")
    return { records: query.names.flatMap((name) => read(name) ?? []), hasMore: false };
  const limit = limitOf(query);
  const rows =
    query.kind === "due"
      ? sql.records.due.all(queue, now)
      : sql.records.range.all(queue, query.after, query.before, limit + 1);
  const names = rows.map(({ name }) => String(name));
  return pageOf(names, (name) => read(name) as QueueRecord, limit);
}

/** Returns false, and writes nothing, if a record has another version. */
export function writeRecords(tables: Tables, writes: readonly RecordWrite[], now: number): boolean {
  const { sql, queue } = tables;
  if (writes.some(({ name, ifVersion }) => sql.records.version.get(queue, name)?.version !== ifVersion))
    return false;
  putRecords(tables, writes, now);
  tables.hasNews = true;
  return true;
}

/** Writes records whatever their versions are. Only a new summary changes the queue's row and wakes watches. */
export function putRecords(
  tables: Tables,
  writes: readonly Omit<RecordWrite, "ifVersion">[],
  now: number,
): void {
  const { sql, queue } = tables;
  for (const [index, { name, version, value, dueInMs }] of writes.entries()) {
    if (value === undefined) {
      sql.records.delete.run(queue, name);
      continue;
    }
    const columns = [name, version, dueInMs === undefined ? null : now + dueInMs, value];
    const next = writes[index + 1];
    // A record takes the row of an empty one that is deleted next. A Durable Object then pays for one write.
    const takesRow =
      next && next.value === undefined && sql.records.replace.get(...columns, queue, next.name);
    if (!takesRow) sql.records.put.run(queue, ...columns);
  }
  if (sql.records.summarize.get(queue) === undefined) return;
  tables.reread();
  tables.hasNews = true;
}

export function recordSummary({ state }: Tables, now: number): RecordSummary | undefined {
  if (state.records === undefined) return undefined;
  const [version, dueAt] = JSON.parse(state.records) as [string | null, number | null];
  return recordSummaryOf(version ?? undefined, Math.max(dueAt ?? Infinity, state.pausedUntil) - now);
}

/** Returns when the first record is due. */
export function recordsDueAt({ state }: Tables): number | undefined {
  return JSON.parse(state.records ?? "[]")[1] ?? undefined;
}
