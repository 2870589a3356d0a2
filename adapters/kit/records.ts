/**
 * Helpers for adapters that store records.
 *
 * @module
 */
import {
  isJobId,
  MAX_RECORDS,
  MAX_RECORDS_LENGTH,
  type QueueRecord,
  type RecordPage,
  type RecordQuery,
  type RecordSummary,
  type RecordWrite,
} from "../../src/broker.ts";

/** Returns as many of these records as fit into a page. */
export function pageOf(
  names: readonly string[],
  read: (name: string) => QueueRecord,
  limit: number = MAX_RECORDS,
): RecordPage {
  const records: QueueRecord[] = [];
  let length = 0;
  for (const name of names) {
    if (records.length === limit || length >= MAX_RECORDS_LENGTH) break;
    const record = read(name);
    records.push(record);
    length += record.value.length;
  }
  return { records, hasMore: records.length < names.length };
}

/** Returns the most records that the page for a range or for the due records may have. */
export function limitOf(query: RecordQuery): number {
  return Math.min((query.kind === "range" && query.limit) || MAX_RECORDS, MAX_RECORDS);
}

/** Returns the summary for a claim. `dueInMs` may be negative or `Infinity`. */
export function recordSummaryOf(version: string | undefined, dueInMs: number): RecordSummary | undefined {
  if (dueInMs !== Infinity) return { version, dueInMs: Math.max(0, dueInMs) };
  return version === undefined ? undefined : { version };
}

/** @throws {RangeError} if the writes break the contract. */
export function checkRecordWrites(writes: readonly Omit<RecordWrite, "ifVersion">[]): void {
  const names = new Set(writes.map(({ name }) => name));
  if (names.size < writes.length || names.size > MAX_RECORDS)
    throw new RangeError(`Cannot write records: give at most ${MAX_RECORDS}, with different names`);
  for (const { name, version, dueInMs = 0 } of writes) {
    if (!isJobId(name) || !isJobId(version))
      throw new RangeError("Cannot write records: names and versions must have the form of a job's id");
    if (!Number.isSafeInteger(dueInMs) || dueInMs < 0)
      throw new RangeError(`Cannot write records: dueInMs is ${dueInMs}; it must be an integer from 0 on`);
  }
}
