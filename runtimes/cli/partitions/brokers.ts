/**
 * Opens the partitions that the worker's file names.
 *
 * @module
 */

import type { Broker } from "../../../src/broker.ts";
import type { PartitionList } from "../../../src/partitions/list.ts";
import { type Verify, verifier } from "../../../src/partitions/list_check.ts";
import { objectPrefix, type Partitions, variablesIn } from "../../app/options/partitions.ts";
import { assertHostKeepsJobs } from "../../brokers/local_brokers.ts";
import { connectBroker } from "../../brokers/open.ts";
import { type BrokerSpec, chooseBroker, UnusableBroker } from "../../brokers/spec.ts";
import type { Context } from "../command.ts";
import { CommandError, UsageError } from "../input/flags.ts";
import { partitionsOfWorker } from "../process/load_worker.ts";
import { assertPartition } from "./choice.ts";

interface ChosenPartitions extends Partitions {
  /** The partition that a flag chooses, or else all. */
  readonly names: readonly string[];
}

export interface OpenPartitions {
  readonly list: PartitionList;
  readonly names: readonly string[];
  readonly verify: Verify;
  /** Returns the same broker each time. It is not checked: call `verify` before using it. */
  open(name: string): Promise<{ readonly broker: Broker; readonly spec: BrokerSpec }>;
}

/**
 * Returns the partitions of the loaded worker. Undefined if it has none, or if `--broker` names one store.
 *
 * @throws {UsageError} if the flags do not fit the app.
 */
export function chosenPartitions(context: Context, flag: string | undefined): ChosenPartitions | undefined {
  if (flag !== undefined) {
    if (context.partition === undefined) return undefined;
    throw new UsageError("Use either --broker or the flags for a partition, not both");
  }
  const partitions = partitionsOfWorker(context);
  const { name, key } = context.partition ?? {};
  assertPartition(name, partitions?.list.names ?? []);
  const chosen = key === undefined ? name : partitions?.list.of(key);
  return partitions && { ...partitions, names: chosen === undefined ? partitions.list.names : [chosen] };
}

/** Calls `use`, and then closes the brokers that it has opened. */
export async function withPartitions<T>(
  context: Context,
  { list, brokers, names }: ChosenPartitions,
  use: (partitions: OpenPartitions) => Promise<T>,
  onWarning: (text: string, partition: string) => void,
): Promise<T> {
  const opened = new Map<string, ReturnType<OpenPartitions["open"]>>();
  const connect: OpenPartitions["open"] = async (name) => {
    const spec = specOf(name, brokers[name], context);
    assertHostKeepsJobs(spec);
    return { spec, broker: await connectBroker(spec, context.shell, (text) => onWarning(text, name)) };
  };
  const open: OpenPartitions["open"] = (name) => {
    const opening = opened.get(name) ?? connect(name);
    opened.set(name, opening);
    return opening;
  };
  const verify = verifier(
    list,
    async (name, work) => await work((await open(name)).broker),
    (text, name) => context.io.err(`Partition ${name}: ${text}`),
  );
  try {
    return await use({ list, names, verify, open });
  } finally {
    await Promise.allSettled([...opened.values()].map(async (one) => (await one).broker.close()));
  }
}

function specOf(name: string, broker: unknown, { env }: Context): BrokerSpec {
  const refused = (why: string): Error => new CommandError(`Cannot open partition ${name}: ${why}`);
  const instead = "Reach the running app with --url, and let the app run its jobs";
  if (typeof broker !== "string") throw refused(`its URL is not set, or it is a function. ${instead}`);
  if (objectPrefix(broker) !== undefined) throw refused(`it is in Durable Objects. ${instead}`);
  try {
    return chooseBroker(broker, variablesIn(name, env));
  } catch (error) {
    throw error instanceof UnusableBroker ? refused(error.message.replace("--broker", "URL")) : error;
  }
}
