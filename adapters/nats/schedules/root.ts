/**
 * The stored form of a queue's records. Pure.
 *
 * JetStream changes one message at a time. So every write goes to one value, the root, and takes effect
 * whole or not at all. When the root grows large, its changes are copied to shards and then dropped from it.
 * The root has each shard's first due time, so a worker reads only the shards that it needs.
 *
 * Times are Unix milliseconds of the server's clock.
 *
 * @module
 */
import { MAIN_RECORD, type QueueRecord, type RecordWrite } from "../../../src/broker.ts";

/** Part of the stored format, like `shardOf`. */
const SHARDS = 128;

export interface StoredRecord extends QueueRecord {
  readonly dueAt?: number | undefined;
}

interface RecordChange {
  readonly name: string;
  readonly serial: number;
  /** Undefined if it was deleted. */
  readonly record?: Omit<StoredRecord, "name"> | undefined;
}

interface ShardHead {
  /** The shard has at least the writes up to this serial. 0 if it need not exist. */
  readonly copied: number;
  /** The later writes, the last one for each name. */
  readonly changes: readonly RecordChange[];
  readonly dueAt?: number | undefined;
}

export interface RecordsRoot {
  /** Tells this root from one that was purged. */
  readonly id: string;
  /** Counts the writes. */
  readonly serial: number;
  readonly writtenAt: number;
  /** The version of the main record. */
  readonly version?: string | undefined;
  readonly dueAt?: number | undefined;
  readonly heads: Readonly<Record<string, ShardHead>>;
}

export interface Shard {
  readonly rootId: string;
  /** It has the writes up to this one. */
  readonly serial: number;
  readonly records: readonly StoredRecord[];
}

export type RecordsByName = ReadonlyMap<string, StoredRecord>;

export type RootWrite = Omit<RecordWrite, "ifVersion">;

/** True if nothing has to wait for these writes of a commit. */
export function mayLag(writes: readonly RootWrite[]): boolean {
  return writes.every((write) => write.mayLag);
}

export function emptyRoot(id: string): RecordsRoot {
  return { id, serial: 0, writtenAt: 0, heads: {} };
}

export function shardOf(name: string): string {
  let hash = 0;
  for (let at = 0; at < name.length; at += 1) hash = (hash * 131 + name.charCodeAt(at)) % 1_000_003;
  return String(hash % SHARDS);
}

/** Returns the records of a shard, with the root's later changes. */
export function recordsOfShard(root: RecordsRoot, number: string, shard: Shard | undefined): StoredRecord[] {
  const later = root.heads[number]?.changes.filter(({ serial }) => serial > (shard?.serial ?? 0));
  return applied(shard?.records ?? [], later ?? []);
}

/**
 * Returns undefined if the writes change nothing.
 *
 * @param current has all records of the shards that the writes belong to.
 */
export function withWrites(
  root: RecordsRoot,
  current: RecordsByName,
  writes: readonly RootWrite[],
  now: number,
): RecordsRoot | undefined {
  const serial = root.serial + 1;
  const needed = writes.filter(({ name, value }) => value !== undefined || current.has(name));
  if (needed.length === 0) return undefined;
  const all = needed.map(({ name, version, value, dueInMs }): RecordChange => {
    const dueAt = dueInMs === undefined ? undefined : now + dueInMs;
    return { name, serial, record: value === undefined ? undefined : { version, value, dueAt } };
  });
  const heads = { ...root.heads };
  const records = Map.groupBy(current.values(), ({ name }) => shardOf(name));
  for (const [number, own] of Map.groupBy(all, ({ name }) => shardOf(name))) {
    const { copied = 0, changes = [] } = heads[number] ?? {};
    const dueAt = firstDueAt(applied(records.get(number) ?? [], own));
    heads[number] = { copied, changes: [...unchanged(changes, own), ...own], dueAt };
  }
  const main = all.find(({ name }) => name === MAIN_RECORD);
  const version = main === undefined ? root.version : main.record?.version;
  return { id: root.id, serial, writtenAt: now, version, dueAt: firstDueAt(Object.values(heads)), heads };
}

/** Returns the numbers of the shards that lack some writes. */
export function changedShards({ heads }: RecordsRoot): string[] {
  return Object.keys(heads).filter((number) => heads[number]?.changes.length);
}

/** Returns a root without the changes of an earlier one, which the shards have by now. */
export function withoutCopied(root: RecordsRoot, earlier: RecordsRoot): RecordsRoot {
  const heads = { ...root.heads };
  for (const number of changedShards(earlier)) {
    const head = heads[number] as ShardHead;
    const copied = Math.max(head.copied, earlier.serial);
    heads[number] = { ...head, copied, changes: head.changes.filter(({ serial }) => serial > copied) };
  }
  return { ...root, heads };
}

function applied(records: readonly StoredRecord[], changes: readonly RecordChange[]): StoredRecord[] {
  const written = changes.flatMap(({ name, record }) => (record ? [{ name, ...record }] : []));
  return [...unchanged(records, changes), ...written];
}

function unchanged<T extends { readonly name: string }>(
  all: readonly T[],
  changes: readonly RecordChange[],
): T[] {
  const names = new Set(changes.map(({ name }) => name));
  return all.filter(({ name }) => !names.has(name));
}

function firstDueAt(all: readonly Pick<StoredRecord, "dueAt">[]): number | undefined {
  const first = all.reduce((least, { dueAt = Infinity }) => Math.min(least, dueAt), Infinity);
  return first === Infinity ? undefined : first;
}
