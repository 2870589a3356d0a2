/**
 * The records of the plain jobs that were cancelled or have expired, in a queue with `keepDone`.
 *
 * - `end:id:HASH` is the last such end of an id. Its version is the stamp of the write.
 * - `end:log:STAMP` lists the hashes of one write. A stamp begins with its time, so a sweep finds the oldest.
 * - `end:due:MINUTE` asks for a sweep after a minute in which something was written.
 * - `end:due:keep` is written by workers. It tells a caller without the handler that the queue has `keepDone`.
 *
 * Only the last two have a due time, because NATS reads all such records to find one.
 *
 * @module
 */

import type { Delivery, FullQueue, QueueRecord, RecordWrite } from "../../broker.ts";
import { CUSTOMER_HEADER } from "../../define/checked.ts";
import type { ResolvedKeepDone } from "../../define/options.ts";
import type { JobEnd } from "../../errors.ts";
import type { Platform } from "../../platform.ts";
import { hashOf } from "../../util/hash.ts";
import type { Write } from "../pages.ts";

/** A semicolon sorts right after a colon. */
export const ENDS = { after: "end:id:", before: "end:id;" } as const;
export const END_LOGS = { after: "end:log:", before: "end:log;" } as const;
export const END_DUE_PREFIX = "end:due:";
export const KEEP_RECORD = `${END_DUE_PREFIX}keep`;

export const MINUTE_MS = 60_000;
/** A write is assumed to arrive within this many milliseconds of its stamp. Sweeps count only older logs. */
export const ARRIVED_MS = 5_000;

/** Its id, key and customer are in their stored form. */
export interface StoredEnd extends JobEnd {
  readonly id: string;
  readonly customer?: string | undefined;
  readonly keptUntil: number;
}

export type EndedJob = Pick<Delivery, "id" | "key" | "headers" | "enqueuedAt"> & Pick<JobEnd, "attempts">;

export function endName(id: string): string {
  return ENDS.after + hashOf(id);
}

export function readEnd({ value }: QueueRecord): StoredEnd {
  return JSON.parse(value);
}

/** Returns a text that sorts as the time does. */
export function stampAt(at: number): string {
  return Math.max(0, Math.floor(at)).toString(36).padStart(9, "0");
}

export function timeOfStamp(stamp: string): number {
  return Number.parseInt(stamp.slice(0, 9), 36);
}

/**
 * Returns the writes for these jobs. The first asks for a sweep.
 * It must not be stored after the others, or a crash in between would leave ends for which no sweep is due.
 */
export function endWrites(
  platform: Pick<Platform, "wallNow" | "randomId">,
  { forMs, most }: ResolvedKeepDone,
  outcome: JobEnd["outcome"],
  jobs: readonly EndedJob[],
): [due: Write, ...others: Write[]] {
  const at = Math.floor(platform.wallNow());
  const version = stampAt(at) + hashOf(platform.randomId());
  // Of jobs that share an id, the newest stays.
  const byHash = new Map(
    jobs.toSorted((a, b) => a.enqueuedAt - b.enqueuedAt).map((job) => [hashOf(job.id), job]),
  );
  const kept = [...byHash].slice(-most);
  const minute = Math.floor(at / MINUTE_MS) + 1;
  const dueInMs = minute * MINUTE_MS + 2 * ARRIVED_MS - at;
  return [
    { name: END_DUE_PREFIX + minute, version: "1", value: "", dueInMs },
    { name: END_LOGS.after + version, version, value: kept.map(([hash]) => hash).join(" ") },
    ...kept.map(([hash, { id, key, headers, enqueuedAt, attempts }]) => {
      const customer = headers[CUSTOMER_HEADER];
      const end: StoredEnd = { outcome, at, enqueuedAt, attempts, key, id, customer, keptUntil: at + forMs };
      return { name: ENDS.after + hash, version, value: JSON.stringify(end) };
    }),
  ];
}

export function deletionOf({ name, version }: QueueRecord): RecordWrite {
  return { name, ifVersion: version, version, value: undefined };
}

/**
 * Deletes the ends of a key, or all, among the next thousand. Takes at most two requests. Returns the cursor
 * of the next page, which has only letters and digits and may be empty, or undefined after the last one.
 *
 * @param key is in its stored form.
 */
export async function forgetEndsPage(
  queue: FullQueue,
  key: string | undefined,
  cursor = "",
): Promise<string | undefined> {
  const { records, hasMore } = await queue.readRecords({
    kind: "range",
    ...ENDS,
    after: ENDS.after + cursor,
  });
  const meant = records.filter((record) => key === undefined || readEnd(record).key === key);
  if (meant.length > 0 && !(await queue.writeRecords(meant.map(deletionOf), []))) return cursor;
  return hasMore ? records.at(-1)?.name.slice(ENDS.after.length) : undefined;
}
