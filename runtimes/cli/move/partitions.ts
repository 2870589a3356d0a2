/**
 * Keeps a move from taking jobs away from the store that their keys lead to.
 *
 * @module
 */
import type { Broker } from "../../../src/broker.ts";
import { type Membership, membershipOf, replaceMembership } from "../../../src/partitions/membership.ts";
import { CommandError } from "../input/flags.ts";
import { WorkerBroker } from "./worker_broker.ts";

export async function assertSamePartition(from: Broker, to: Broker): Promise<void> {
  const target = await partitionOf(to);
  if (target === undefined) return;
  const { name, hashed = [] } = target;
  const source = await partitionOf(from);
  const sharesKeys = hashed.length > 1 && hashed.includes(name);
  if (source === undefined ? !sharesKeys : source.name === name) return;
  const origin = source === undefined ? "a broker without partitions" : `partition ${source.name}`;
  throw new CommandError(
    `Cannot move the jobs of ${origin} into partition ${name}: their keys would lead to another broker. Move them to an empty broker`,
  );
}

/**
 * Call when all queues have moved. If the app already uses the new store, processes that start with the old
 * one are refused from now on, because no worker would run their jobs.
 */
export async function retireOldStore(from: Broker, to: Broker): Promise<void> {
  if ((await partitionOf(to)) === undefined) return;
  for (const broker of [to, from]) {
    const stored = broker instanceof WorkerBroker ? undefined : await membershipOf(broker);
    if (stored !== undefined) await replaceMembership(broker, { ...stored, hasMoved: broker === from });
  }
}

async function partitionOf(broker: Broker): Promise<(Partial<Membership> & { name: string }) | undefined> {
  if (!(broker instanceof WorkerBroker)) return await membershipOf(broker);
  return broker.partition === undefined ? undefined : { name: broker.partition };
}
