/**
 * Checks the options of `createJobs` for partitions.
 *
 * @module
 */

import type { Broker } from "../../../src/broker.ts";
import { InvalidOptionError } from "../../../src/errors.ts";
import { PartitionList, type PartitionOptions } from "../../../src/partitions/list.ts";
import type { Platform } from "../../../src/platform.ts";

/** The environment variables of a process, or the bindings of a Worker. */
export type Variables = Readonly<Record<string, string | undefined>>;

type BrokerOption = string | ((env: never, platform: Platform) => Broker | Promise<Broker>);

export interface Partitions {
  readonly list: PartitionList;
  /** A URL, or a function that creates the broker. */
  readonly brokers: Readonly<Record<string, BrokerOption>>;
}

interface Given extends PartitionOptions {
  readonly broker?: BrokerOption | undefined;
  readonly partitions?: Readonly<Record<string, BrokerOption | undefined>> | undefined;
}

export function partitionsOf(given: Given): Partitions | undefined {
  const { broker, partitions, hashed, place } = given;
  if (partitions === undefined) {
    if (hashed ?? place) throw new InvalidOptionError("The options hashed and place need partitions");
    return undefined;
  }
  if (broker) throw new InvalidOptionError("Pass either broker or partitions to createJobs, not both");
  const list = new PartitionList(Object.keys(partitions), given);
  // Objects cannot be listed, so nobody can look whether these have jobs.
  const unprefixed = list.hashed.find((name) => objectPrefix(partitions[name]) === "");
  if (unprefixed !== undefined && list.hashed.length > 1) {
    throw new InvalidOptionError(
      `Partition ${unprefixed} has the objects from a time without partitions, and the hash would send their keys elsewhere. Pass hashed: ["${unprefixed}"]. Only if they have no jobs, write "objects:${unprefixed}" instead`,
    );
  }
  if (list.hashed.length === 1 && objectPrefix(partitions[list.first])) {
    throw new InvalidOptionError(
      `Partition ${list.first} gets all keys, but its prefix would hide the objects from a time without partitions. Write "objects:"`,
    );
  }
  // A variable may be missing while the app is built, so only a use of the partition fails.
  const missing = (name: string) => (): never => {
    throw new InvalidOptionError(`Partition ${name} has no broker. Is its variable set?`);
  };
  return {
    list,
    brokers: Object.fromEntries(list.names.map((name) => [name, partitions[name] || missing(name)])),
  };
}

/** Returns how the names of a partition's Durable Objects begin. Undefined for any other broker. */
export function objectPrefix(broker: unknown): string | undefined {
  const name = typeof broker === "string" ? /^objects:(.*)$/.exec(broker)?.[1] : undefined;
  return name && `${name}/`;
}

/** Returns the variables with a partition's own login: `EDDY_BROKER_TOKEN_A` before `EDDY_BROKER_TOKEN`. */
export function variablesIn(partition: string | undefined, env: Variables): Variables {
  if (partition === undefined) return env;
  const own = (name: string) =>
    /^EDDY_(BROKER|NATS)_/.test(name) && env[`${name}_${partition.toUpperCase()}`];
  return new Proxy({}, { get: (_, name: string) => own(name) || env[name] });
}
