/**
 * Moves the schedules of a queue to another broker. Each is stopped at the old broker, then stored at the new
 * one, and then marked as gone. So it never runs at both, and an interrupted move can be repeated.
 *
 * @module
 */
import type { BrokerQueue, QueueRecord } from "../broker.ts";
import {
  deleted,
  dueAtOf,
  mergeEntries,
  readScheduleEntry,
  recordName,
  type ScheduleEntry,
} from "./entry.ts";
import { assertRunnable } from "./runnable.ts";
import type { ScheduleChange, ScheduleStore } from "./store.ts";
import { readUpgraded } from "./stored_as_jobs.ts";

/** True if the queue has schedules to move. */
export async function hasSchedules(store: ScheduleStore): Promise<boolean> {
  for await (const page of store.pages()) if (page.map(readScheduleEntry).some(isPresent)) return true;
  return false;
}

/** Throws if the new broker cannot carry out one of the schedules. */
export async function assertMovable(from: ScheduleStore, target: BrokerQueue): Promise<void> {
  for await (const page of from.pages()) {
    for (const entry of page.map(readScheduleEntry).filter(isPresent)) assertRunnable(target, entry);
  }
}

/** Returns how many schedules are active at the old broker, and have enqueued jobs at the new one too. */
export async function countDoubled(from: ScheduleStore, to: ScheduleStore): Promise<number> {
  let count = 0;
  for await (const page of from.pages()) {
    const active = page.map(readScheduleEntry).filter((entry) => dueAtOf(entry) !== undefined);
    const copies = [...(await to.named(active.map(recordName))).values()].map(readScheduleEntry);
    count += copies.filter((copy) => isPresent(copy) && copy.last !== undefined).length;
  }
  return count;
}

/** Returns how many schedules were moved. */
export async function moveSchedules(from: ScheduleStore, to: ScheduleStore): Promise<number> {
  let count = 0;
  for await (const page of from.pages()) {
    const names = page.map(({ name }) => name);
    const entries = await update(from, names, (entry) => ({ ...entry, moved: "leaving" }));
    if (entries.length === 0) continue;
    while (!(await arrive(to, entries)));
    // A declared schedule stays as a marker. Otherwise an old worker would add it again when it starts.
    await update(from, entries.map(recordName), (entry) =>
      entry.isDeclared ? { ...entry, moved: "left" } : deleted(entry, from.platform.wallNow()),
    );
    count += entries.length;
  }
  return count;
}

/** True if both stores are the same queue. A broker can have several addresses. */
export async function isSameStore(a: ScheduleStore, b: ScheduleStore): Promise<boolean> {
  // Comparing versions would not do, because a copy of a database has the same ones.
  const name = `probe:${a.platform.randomId()}`;
  await a.write([{ write: { name, ifVersion: undefined, version: "1", value: "" } }]);
  try {
    return (await b.named([name])).size > 0;
  } finally {
    await a.write([a.change(name, "1", undefined)]);
  }
}

function isPresent({ isRemoved, moved }: ScheduleEntry): boolean {
  return !isRemoved && moved !== "left";
}

/** Changes those of the named schedules that are present. Returns them as they were. */
async function update(
  store: ScheduleStore,
  names: readonly string[],
  change: (entry: ScheduleEntry) => ScheduleEntry | undefined,
): Promise<ScheduleEntry[]> {
  const changeOf = (record: QueueRecord): ScheduleChange =>
    store.change(record.name, record.version, change(readScheduleEntry(record)));
  for (;;) {
    const records = [...(await store.named(names)).values()].filter((record) =>
      isPresent(readScheduleEntry(record)),
    );
    if (await store.writeAll(records.map(changeOf))) return records.map(readScheduleEntry);
  }
}

/** Stores schedules at the new broker. One that it has already keeps its body. False after a conflict. */
async function arrive(store: ScheduleStore, entries: readonly ScheduleEntry[]): Promise<boolean> {
  const { main, records } = await readUpgraded(store, entries.map(recordName));
  const byName = new Map(records.map((record) => [record.name, record]));
  const changes = entries.map((entry) => {
    const record = byName.get(recordName(entry));
    const own = record && readScheduleEntry(record);
    const merged = own !== undefined && isPresent(own) ? mergeEntries(own, entry) : entry;
    return store.change(recordName(entry), record?.version, { ...merged, moved: undefined });
  });
  return await store.writeAll([...changes, store.staleChange(main)]);
}
