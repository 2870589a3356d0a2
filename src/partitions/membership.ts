/**
 * Refuses a process that would look for a key's jobs in the wrong store. Each store keeps a record of its name
 * and of the hashed partitions. The records are written at the first use of a list, and never change.
 *
 * @module
 */
import { type Broker, type BrokerQueue, hasRecords } from "../broker.ts";
import { defaultSettings } from "../define/queue.ts";
import { isUsersQueue, PARTITION_QUEUE } from "../diagnostics.ts";
import { InvalidOptionError } from "../errors.ts";
import type { PartitionList } from "./list.ts";

/** Calls `work` with the broker of a partition. */
export type WithBroker = <T>(name: string, work: (broker: Broker) => Promise<T>) => Promise<T>;

/** The stores do not fit the list of this process. Trying again does not help. */
export class WrongListError extends InvalidOptionError {}

interface Membership {
  readonly name: string;
  readonly hashed: readonly string[];
}

const RECORD = "membership";
const SETTINGS = defaultSettings({ dedupeWindowMs: 0 });

/**
 * Checks that a partition's store belongs to this list. Only a new store needs another partition to be up.
 *
 * @throws {WrongListError} if it does not.
 */
export async function checkMembership(
  list: PartitionList,
  name: string,
  withBroker: WithBroker,
): Promise<void> {
  const isMember = (one: string): Promise<boolean> =>
    withBroker(one, (broker) => hasRecord(list, one, broker));
  if (await isMember(name)) return;
  const others = list.names.filter((other) => other !== name);
  const isFirstUse = !(await anyOf(others, isMember));
  const used = isFirstUse ? await firstUsed(list, withBroker) : undefined;
  // Another process may have begun to use the store since its record was read.
  if (used !== undefined && !(await isMember(used))) {
    throw new WrongListError(
      `Partition ${used} has jobs from a time without partitions, and the hash would send their keys elsewhere. Pass hashed: ["${used}"], or hash over empty stores only`,
    );
  }
  for (const one of isFirstUse ? [name, ...others] : [name])
    await withBroker(one, (broker) => addRecord(list, one, broker));
}

/** True if one partition is a member. One that is down only matters if no other is. */
async function anyOf(
  names: readonly string[],
  isMember: (name: string) => Promise<boolean>,
): Promise<boolean> {
  const failures: unknown[] = [];
  for (const name of names) {
    try {
      if (await isMember(name)) return true;
    } catch (error) {
      if (error instanceof WrongListError) throw error;
      failures.push(error);
    }
  }
  if (failures.length > 0) throw failures[0];
  return false;
}

/** Returns a partition that already has jobs, if it would have to share its keys with others. */
async function firstUsed({ hashed }: PartitionList, withBroker: WithBroker): Promise<string | undefined> {
  for (const name of hashed.length > 1 ? hashed : []) if (await withBroker(name, hasJobs)) return name;
  return undefined;
}

async function hasJobs(broker: Broker): Promise<boolean> {
  const names = (await broker.queues?.(SETTINGS.requestTimeoutMs)) ?? [];
  for (const name of names.filter(isUsersQueue)) {
    const queue = broker.queue(name, { ...SETTINGS, create: false });
    await queue.open();
    const { ready = 0, delayed = 0, held = 0, dead = 0 } = (await queue.sizes?.()) ?? {};
    if (ready + delayed + held + dead > 0) return true;
  }
  return false;
}

/** @throws {WrongListError} if the store has a record that does not fit. */
async function hasRecord(list: PartitionList, name: string, broker: Broker): Promise<boolean> {
  const { records } = await (await open(name, broker)).readRecords({ kind: "named", names: [RECORD] });
  if (records[0] === undefined) return false;
  const stored = JSON.parse(records[0].value) as Membership;
  if (stored.name !== name) {
    throw new WrongListError(
      `The broker of partition ${name} is the store of partition ${stored.name}. Give each partition its own store, and keep its name`,
    );
  }
  if (String(stored.hashed) === String(list.hashed)) return true;
  throw new WrongListError(
    `Partition ${name} belongs to the list ${stored.hashed.join(", ")}, but this process hashes keys over ${list.hashed.join(", ")}. Keep those partitions, and pass hashed: ${JSON.stringify(stored.hashed)}`,
  );
}

async function addRecord(list: PartitionList, name: string, broker: Broker): Promise<void> {
  const value = JSON.stringify({ name, hashed: list.hashed } satisfies Membership);
  const write = { name: RECORD, ifVersion: undefined, version: "1", value };
  const queue = await open(name, broker);
  // If another process was faster, its record has to fit.
  if (!(await queue.writeRecords([write], []))) await hasRecord(list, name, broker);
}

async function open(name: string, broker: Broker): Promise<Required<BrokerQueue>> {
  const queue = broker.queue(PARTITION_QUEUE, SETTINGS);
  if (queue.readRecords !== undefined) await queue.open();
  if (hasRecords(queue)) return queue as Required<BrokerQueue>;
  throw new InvalidOptionError(
    `Partition ${name} cannot use this ${broker.name} broker, which stores no records. Use another broker`,
  );
}
