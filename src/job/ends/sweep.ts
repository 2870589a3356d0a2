/**
 * Deletes the ends that are older than `keepDone.for` or beyond `keepDone.most`, and keeps the record that
 * tells callers of that option. That record also counts the logged ends, so that no sweep reads them all.
 *
 * @module
 */
import type { FullQueue, QueueRecord, RecordQuery } from "../../broker.ts";
import type { ResolvedKeepDone } from "../../define/options.ts";
import type { Send } from "../../util/async.ts";
import {
  ARRIVED_MS,
  deletionOf,
  END_DUE_PREFIX,
  END_LOGS,
  ENDS,
  KEEP_RECORD,
  MINUTE_MS,
  stampAt,
  timeOfStamp,
} from "./records.ts";

/** While a queue has ends, one of its records is due within this time, in milliseconds. */
export const MAX_END_GAP_MS = 86_400_000;
/** The same for a queue without ends. The record keeps a due time, which shows a drain that it exists. */
const IDLE_GAP_MS = 365 * MAX_END_GAP_MS;
/** A sweep takes no further log once it has this many ends. With the last log, all fits into one write. */
const ENDS_PER_SWEEP = 300;
const MINUTES_PER_SWEEP = 50;

interface Kept extends Partial<ResolvedKeepDone> {
  /** The number of ends in the logs up to the name `countedTo`. */
  readonly count: number;
  readonly countedTo: string;
}

interface EndsSweep {
  readonly queue: FullQueue;
  readonly send: Send;
  /** Without it, all records go. */
  readonly keepDone: ResolvedKeepDone | undefined;
  /** Unix milliseconds. */
  readonly now: number;
}

export function isOfEnds({ name }: QueueRecord): boolean {
  return name.startsWith(END_DUE_PREFIX);
}

/** Does one round. Without a due record of ends, it only acts if the option is new or has changed. */
export async function sweepEnds(deps: EndsSweep, allDue: readonly QueueRecord[]): Promise<void> {
  const { queue, send, keepDone } = deps;
  const read = (query: RecordQuery) => send("readRecords", () => queue.readRecords(query));
  const due = allDue.filter(isOfEnds);
  const [record] = (await read({ kind: "named", names: [KEEP_RECORD] })).records;
  const old: Kept = record ? JSON.parse(record.value) : { count: 0, countedTo: END_LOGS.after };
  if (due.length === 0 && old.forMs === keepDone?.forMs && old.most === keepDone?.most) return;
  const { count, countedTo, dueInMs, gone } =
    due.length > 0 ? await findOld(deps, old) : { ...old, dueInMs: record ? 0 : IDLE_GAP_MS, gone: [] };
  const isNeeded = keepDone !== undefined || dueInMs !== IDLE_GAP_MS;
  const minutes = due.filter(({ name }) => name !== KEEP_RECORD).slice(0, MINUTES_PER_SWEEP);
  const own = {
    name: KEEP_RECORD,
    ifVersion: record?.version,
    version: String(Number(record?.version ?? 0) + 1),
    ...(isNeeded
      ? { value: JSON.stringify({ forMs: 0, most: 0, ...keepDone, count, countedTo }), dueInMs }
      : { value: undefined }),
  };
  await send("writeRecords", () => queue.writeRecords([...[...gone, ...minutes].map(deletionOf), own], []));
}

/** Counts the new logs. Returns the oldest logs that have to go with their ends, and when to go on. */
async function findOld(
  { queue, send, keepDone, now }: EndsSweep,
  old: Kept,
): Promise<Kept & { readonly gone: readonly QueueRecord[]; readonly dueInMs: number }> {
  const read = (query: RecordQuery) => send("readRecords", () => queue.readRecords(query));
  const { forMs = 0, most = 0 } = keepDone ?? {};
  const before = END_LOGS.after + stampAt(now - ARRIVED_MS);
  const added = await read({ kind: "range", after: old.countedTo, before });
  const countedTo = added.records.at(-1)?.name ?? old.countedTo;
  let count = added.records.reduce((sum, log) => sum + endsIn(log).length, old.count);

  const oldest = await read({ kind: "range", ...END_LOGS, limit: ENDS_PER_SWEEP });
  const leftMs = (log: QueueRecord): number => timeOfStamp(log.version) + forMs - now;
  const logs: QueueRecord[] = [];
  const names: string[] = [];
  let next: QueueRecord | undefined;
  for (const log of oldest.records) {
    const own = endsIn(log);
    if (leftMs(log) > 0 && count - own.length < most) next = log;
    if (next || names.length >= ENDS_PER_SWEEP) break;
    if (log.name <= countedTo) count = Math.max(0, count - own.length);
    logs.push(log);
    names.push(...own);
  }
  const stamps = new Set(logs.map(({ version }) => version));
  const named = names.length > 0 ? (await read({ kind: "named", names: [...new Set(names)] })).records : [];
  // An end with another stamp stays, because it belongs to a later job with that id.
  const gone = [...named.filter(({ version }) => stamps.has(version)), ...logs];

  const hasMore = added.hasMore || (!next && (oldest.hasMore || logs.length < oldest.records.length));
  if (hasMore) return { count, countedTo, gone, dueInMs: 0 };
  if (!next) return { count: 0, countedTo, gone, dueInMs: IDLE_GAP_MS };
  const dueInMs = Math.min(Math.max(Math.ceil(leftMs(next)), MINUTE_MS), MAX_END_GAP_MS);
  return { count, countedTo, gone, dueInMs };
}

function endsIn(log: QueueRecord): string[] {
  return log.value.split(" ").map((hash) => ENDS.after + hash);
}
