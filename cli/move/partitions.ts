/**
 * Refuses a move that would take jobs away from the partition of their keys.
 *
 * @module
 */
import type { Broker } from "../../src/broker.ts";
import { type Membership, membershipOf } from "../../src/partitions/membership.ts";
import { CommandError } from "../flags.ts";
import { WorkerBroker } from "./worker_broker.ts";

export async function assertSamePartition(from: Broker, to: Broker): Promise<void> {
  const target = await partitionOf(to);
  if (target === undefined) return;
  const { name, hashed = [] } = target;
  const source = await partitionOf(from);
  const sharesKeys = hashed.length > 1 && hashed.includes(name);
  if (source === undefined ? !sharesKeys : source.name === name) return;
  const origin = source === undefined ? "a store without partitions" : `partition ${source.name}`;
  throw new CommandError(
    `Cannot move the jobs of ${origin} into partition ${name}: their keys would lead to another store. Move them to an empty store`,
  );
}

async function partitionOf(broker: Broker): Promise<(Partial<Membership> & { name: string }) | undefined> {
  if (!(broker instanceof WorkerBroker)) return await membershipOf(broker);
  return broker.partition === undefined ? undefined : { name: broker.partition };
}
