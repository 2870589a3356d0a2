/**
 * Opens the old broker and the new one.
 *
 * @module
 */

import type { Broker } from "../../../src/broker.ts";
import type { BrokerSpec } from "../../brokers/spec.ts";
import type { Context } from "../command.ts";
import { UsageError } from "../input/flags.ts";
import { withBroker } from "../queues.ts";
import { WORKER_SCHEME, WorkerApi } from "./worker_api.ts";
import { WorkerBroker } from "./worker_broker.ts";

type Side = "from" | "to";

/** Begins the names of each side's variables. */
const PREFIX = { from: "", to: "TO_" } as const;

/** Returns the address of a side if it names a Worker. */
export function workerAt(side: Side, { env }: Context, value: string | undefined): string | undefined {
  const address = value ?? env[`${PREFIX[side]}EDDY_BROKER`];
  return address?.startsWith(WORKER_SCHEME) ? address : undefined;
}

/** Opens the broker of a flag. A Worker has no `spec`. */
export async function atSide(
  side: Side,
  context: Context,
  value: string | undefined,
  use: (broker: Broker, spec?: BrokerSpec) => Promise<number>,
): Promise<number> {
  const [flag, prefix] = [`--${side}`, PREFIX[side]];
  const address = workerAt(side, context, value);
  if (address !== undefined) {
    if (context.partition !== undefined)
      throw new UsageError(`Name the partition in the address: end ${flag} with /partitions/NAME`);
    const api = new WorkerApi(address, flag, prefix, context);
    return await use(new WorkerBroker(api, await api.offer()));
  }
  const env = new Proxy(context.env, { get: (all, name) => all[prefix + String(name)] });
  try {
    return await withBroker({ ...context, env }, value, use);
  } catch (error) {
    if (error instanceof Error) {
      error.message = error.message
        .replaceAll("--broker", flag)
        .replace(/(?<!\w)(?=EDDY_(?:BROKER|NATS)|UPSTASH_REDIS)/g, prefix)
        .replace(/(?<=ws:\/\/ or wss:\/\/ URL)$/, ". For Durable Objects, use worker:https://HOST");
    }
    throw error;
  }
}
