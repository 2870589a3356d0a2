/**
 * Chooses between a broker and the HTTP API.
 *
 * @module
 */

import type { WorkerDefinition } from "../../../src/define/worker.ts";
import { definitionIn } from "../../../src/partitions/definition.ts";
import type { Context } from "../command.ts";
import { announceBroker } from "../output/broker_notice.ts";
import { chosenPartitions } from "../partitions/brokers.ts";
import { defineQueue, knownWorker, type QueueFlags, withBroker } from "../queues.ts";
import { chosenApi, type TargetFlags } from "./api.ts";
import { apiStore } from "./api_store.ts";
import { brokerStore } from "./broker_store.ts";
import type { Store } from "./store.ts";

/**
 * Calls `use` with the store that the flags name, and closes it afterwards. With `--url` no worker is loaded,
 * because its code may only run on another platform.
 *
 * @param names the queues on the command line.
 */
export async function withStore<T>(
  context: Context,
  flags: TargetFlags & QueueFlags & { readonly json: boolean },
  names: readonly string[],
  use: (store: Store, worker: WorkerDefinition | undefined) => Promise<T>,
): Promise<T> {
  const api = chosenApi(flags, context);
  const known = api === undefined ? await knownWorker(flags, context) : undefined;
  const worker = known?.definition;
  const named = [...new Set(names)].map((name) => defineQueue(name, worker, { found: known?.found }));
  if (api !== undefined) return await use(apiStore(api, names), undefined);
  return await withBroker(context, flags.broker, (broker, spec) => {
    announceBroker(context, flags, spec);
    const chosen = chosenPartitions(context, flags.broker);
    const own = worker && chosen ? definitionIn(chosen.list, chosen.names[0] as string, worker) : worker;
    return use(brokerStore({ broker, spec, worker: own, named }, context), own);
  });
}
