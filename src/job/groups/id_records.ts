/**
 * The record that keeps a group's id taken, and says how many of its members are stored. It is in the queue of
 * the members, and holds no body.
 *
 * A broker ends a group without touching the record. So the record comes due now and then, and a worker looks
 * for its group. Once that is gone, the record stays for the dedupe window.
 *
 * @module
 */
import type { FullQueue, QueueRecord, RecordWrite } from "../../broker.ts";
import { storedId } from "../../names.ts";
import type { Send } from "../../util/async.ts";
import { beforeSeed } from "./ids.ts";

/** The names of all such records lie between these two. */
export const GROUP_IDS = { after: "group:", before: "group;" } as const;

/** The time between two lookups of an open group, in milliseconds. */
const CHECK_EVERY_MS = 600_000;

export interface GroupIdRecord {
  /** As the user gave it. */
  readonly id: string;
  /** Makes the stored ids of the group and its members. */
  readonly seed: string;
  /** The stored key of the final job, or else the one that all members have. */
  readonly key?: string | undefined;
  /** The hash of the members. */
  readonly digest: string;
  /** The dedupe window in milliseconds. */
  readonly windowMs: number;
  /** When the broker stored the group, in Unix milliseconds. Undefined until it has, and 0 if it is empty. */
  readonly openedAt?: number | undefined;
  /** The number of members. The group's own size grows with its inner groups. */
  readonly size: number;
  /** The first so many members are stored. */
  readonly stored: number;
  /**
   * Set by a broker without `atomic`, which may have stored some further members. It keeps out their copies
   * until this time, in Unix milliseconds.
   */
  readonly repeatUntil?: number | undefined;
  /** When a worker first missed the group, in Unix milliseconds. */
  readonly endedAt?: number | undefined;
}

export function groupIdRecordName(id: string): string {
  return GROUP_IDS.after + storedId(id);
}

export function readGroupId({ value }: QueueRecord): GroupIdRecord {
  return JSON.parse(value);
}

export function groupIdWrite(
  record: GroupIdRecord,
  ifVersion: string | undefined,
  version: string,
): RecordWrite {
  const dueInMs = record.endedAt === undefined ? CHECK_EVERY_MS : Math.ceil(record.windowMs);
  return { name: groupIdRecordName(record.id), ifVersion, version, value: JSON.stringify(record), dueInMs };
}

export function storedGroupIdOf({ id, seed }: Pick<GroupIdRecord, "id" | "seed">): string {
  return beforeSeed(id) + seed;
}

/** Puts off a due record, or deletes it once its group is gone. Returns false after a conflict. */
export async function reviewGroupId(
  { queue, send, now }: { readonly queue: FullQueue; readonly send: Send; readonly now: number },
  due: QueueRecord,
): Promise<boolean> {
  const record = readGroupId(due);
  const [group] = await send("groups", () => queue.groups({ id: storedGroupIdOf(record) }));
  const write = groupIdWrite({ ...record, endedAt: group ? undefined : now }, due.version, String(now));
  const isOver = group === undefined && record.endedAt !== undefined;
  return send("writeRecords", () =>
    queue.writeRecords([isOver ? { ...write, value: undefined } : write], []),
  );
}
