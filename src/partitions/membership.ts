/**
 * Refuses a process that would look for a key's jobs in the wrong broker. Each broker keeps a record of its
 * name and of the hashed partitions. The records are written at the first use of a list.
 *
 * @module
 */
import { type Broker, type FullQueue, isFullQueue } from "../broker.ts";
import { defaultSettings, queue as defineQueue } from "../define/queue.ts";
import { isUsersQueue, PARTITION_QUEUE } from "../diagnostics.ts";
import { BrokerRefusedError, InvalidOptionError, QueueAbsentError } from "../errors.ts";
import type { PartitionList } from "./list.ts";

/** Calls `work` with the broker of a partition. */
export type WithBroker = <T>(name: string, work: (broker: Broker) => Promise<T>) => Promise<T>;

/** The brokers do not fit the list of this process. Trying again does not help. */
export class WrongListError extends InvalidOptionError {}

export interface Membership {
  readonly name: string;
  readonly hashed: readonly string[];
  /** True if the partition has left this broker for another. */
  readonly hasMoved?: boolean;
}

const RECORD = "membership";
const DELETION = { name: RECORD, ifVersion: "1", version: "1", value: undefined };
const SETTINGS = defaultSettings(defineQueue(PARTITION_QUEUE));

/**
 * Checks that a partition's broker belongs to this list. The first use of a list needs all brokers to be up,
 * and a broker that joins later needs one other. Returns true if the broker has just joined.
 *
 * @throws {WrongListError} if it does not belong.
 */
export async function checkMembership(
  list: PartitionList,
  name: string,
  withBroker: WithBroker,
): Promise<boolean> {
  const isMember = (one: string): Promise<boolean> =>
    withBroker(one, (broker) => hasRecord(list, one, broker));
  if (await isMember(name)) return false;
  const others = list.names.filter((other) => other !== name);
  if (await anyOf(others, isMember)) return await withBroker(name, (broker) => addRecord(list, name, broker));
  const used = await firstUsed(list, withBroker);
  // Reads the record again, because these jobs may come from a process that has just set up the partitions.
  if (used !== undefined && !(await isMember(used))) {
    throw new WrongListError(
      `Partition ${used} has jobs from a time without partitions, and the hash would send their keys elsewhere. Pass hashed: ["${used}"], or hash over empty brokers only`,
    );
  }
  const added: string[] = [];
  try {
    for (const one of [name, ...others])
      if (await withBroker(one, (broker) => addRecord(list, one, broker))) added.push(one);
  } catch (error) {
    // Deletes the records of a refused list. Otherwise they would keep out the corrected one.
    for (const one of error instanceof WrongListError ? added : [])
      await withBroker(one, async (broker) => (await open(one, broker)).writeRecords([DELETION], []));
    throw error;
  }
  return false;
}

/** Returns the record of a broker, if it has one. Creates nothing. */
export async function membershipOf(broker: Broker): Promise<Membership | undefined> {
  const queue = broker.queue(PARTITION_QUEUE, { ...SETTINGS, create: false });
  if (!isFullQueue(queue)) return undefined;
  try {
    await queue.open();
  } catch (error) {
    // A login that is limited to some queues cannot be that of a partition.
    if (error instanceof QueueAbsentError || error instanceof BrokerRefusedError) return undefined;
    throw error;
  }
  return await read(queue);
}

/** Replaces the record of a broker that has one. */
export async function replaceMembership(broker: Broker, membership: Membership): Promise<void> {
  const write = { name: RECORD, ifVersion: "1", version: "1", value: JSON.stringify(membership) };
  await (await open(membership.name, broker)).writeRecords([write], []);
}

async function read(queue: FullQueue): Promise<Membership | undefined> {
  const { records } = await queue.readRecords({ kind: "named", names: [RECORD] });
  return records[0] && JSON.parse(records[0].value);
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
    // Finished runs still hold their ids and results.
    if ((await queue.peek?.("done", 1))?.length) return true;
  }
  return false;
}

/** @throws {WrongListError} if the broker has a record that does not fit. */
async function hasRecord(list: PartitionList, name: string, broker: Broker): Promise<boolean> {
  const stored = await read(await open(name, broker));
  if (stored === undefined) return false;
  if (stored.name !== name) {
    throw new WrongListError(
      `The broker of partition ${name} is also that of partition ${stored.name}. Give each partition its own broker, and keep its name`,
    );
  }
  if (stored.hasMoved)
    throw new WrongListError(
      `Partition ${name} has moved to another broker. Use that URL, or move it back with eddy move`,
    );
  if (String(stored.hashed) === String(list.hashed)) return true;
  throw new WrongListError(
    `Partition ${name} belongs to the list ${stored.hashed.join(", ")}, but this process hashes keys over ${list.hashed.join(", ")}. Keep those partitions, and pass hashed: ${JSON.stringify(stored.hashed)}`,
  );
}

/** Returns false if another process was faster. Its record then has to fit. */
async function addRecord(list: PartitionList, name: string, broker: Broker): Promise<boolean> {
  const value = JSON.stringify({ name, hashed: list.hashed } satisfies Membership);
  const write = { name: RECORD, ifVersion: undefined, version: "1", value };
  const isAdded = await (await open(name, broker)).writeRecords([write], []);
  if (!isAdded) await hasRecord(list, name, broker);
  return isAdded;
}

async function open(name: string, broker: Broker): Promise<FullQueue> {
  const queue = broker.queue(PARTITION_QUEUE, SETTINGS);
  if (!isFullQueue(queue))
    throw new InvalidOptionError(
      `Partition ${name} cannot use this ${broker.name} broker, which stores no records. Use another broker`,
    );
  await queue.open();
  return queue;
}
