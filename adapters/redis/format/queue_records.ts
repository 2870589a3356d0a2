/**
 * The arguments and replies of the script in `scripts/storage/queue_records.ts`.
 *
 * @module
 */
import type {
  ClaimReply,
  NewJob,
  QueueRecord,
  RecordPage,
  RecordQuery,
  RecordWrite,
} from "../../../src/broker.ts";
import { limitOf, recordSummaryOf } from "../../kit/records.ts";
import { jobArgs, standInId } from "../enqueue_parts.ts";

/** The size of a page of due records. One script then writes them all, each with a job. */
const MAX_DUE = 250;

export function queryArgs(query: RecordQuery): string[] {
  if (query.kind === "named") return ["named", ...query.names];
  if (query.kind === "due") return ["due", String(MAX_DUE)];
  return ["range", String(limitOf(query)), query.after, query.before];
}

export function textAndDelay({ version, value, dueInMs }: Omit<RecordWrite, "ifVersion">): [string, string] {
  return [value === undefined ? "" : `${version}|${value}`, String(dueInMs ?? "")];
}

export function writeArgs(
  writes: readonly RecordWrite[],
  jobs: readonly NewJob[],
  windowMs: number,
): string[] {
  const each = writes.flatMap((write) => [write.name, write.ifVersion ?? "", ...textAndDelay(write)]);
  const added = jobs.flatMap((job) => [...jobArgs(job), standInId(job)]);
  return ["write", String(windowMs), String(writes.length), ...each, ...added];
}

export function readPage(pairs: readonly unknown[], hasMore: boolean): RecordPage {
  const records: QueueRecord[] = [];
  for (let at = 0; at + 1 < pairs.length; at += 2) {
    const text = String(pairs[at + 1]);
    const bar = text.indexOf("|");
    records.push({ name: String(pairs[at]), version: text.slice(0, bar), value: text.slice(bar + 1) });
  }
  return { records, hasMore };
}

export function readSummary(text: unknown): Pick<ClaimReply, "records"> | undefined {
  const [ms, version] = String(text ?? "").split("|");
  const records = recordSummaryOf(version || undefined, ms ? Number(ms) : Infinity);
  return records && { records };
}
