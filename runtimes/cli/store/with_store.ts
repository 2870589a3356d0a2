/**
 * Gives a command the HTTP API: that of a running app with `--url`, and otherwise its own, on a broker.
 *
 * @module
 */

import type { WorkerDefinition } from "../../../src/define/worker.ts";
import { QueueAbsentError } from "../../../src/errors.ts";
import { definitionIn } from "../../../src/partitions/definition.ts";
import type { Context } from "../command.ts";
import { announceBroker } from "../output/broker_notice.ts";
import { chosenPartitions } from "../partitions/brokers.ts";
import {
  allQueues,
  assertThere,
  defineQueue,
  knownWorker,
  openQueue,
  type QueueFlags,
  refuseAbsent,
  withBroker,
} from "../queues.ts";
import { type CallApi, callsTo, chosenApi, type TargetFlags } from "./api.ts";
import { type OpenQueue, ownApi } from "./own_api.ts";

export interface Store {
  readonly call: CallApi;
  /** The queues to pick from those that the API serves. Empty for all. */
  readonly named: readonly string[];
  /** Without `--url`: the command's queues in order, also the absent ones, which the API does not serve. */
  readonly listed?: readonly ListedQueue[];
  readonly worker?: WorkerDefinition | undefined;
}

export interface ListedQueue {
  readonly queue: string;
  /** True if the queue does not exist. Left out if it does, or if the broker does not know. */
  readonly absent?: true;
}

interface WantedQueues {
  /** The queues on the command line. Empty for all. */
  readonly names: readonly string[];
  /** How to treat a missing queue. Without a worker, `listDeclared` refuses it as a possible typo. */
  readonly ifAbsent: "create" | "refuse" | "list" | "listDeclared";
}

/**
 * Calls `use` with the store that the flags name, and closes it afterwards. With `--url` no worker is loaded,
 * because its code may only run on another platform.
 */
export async function withStore<T>(
  context: Context,
  flags: TargetFlags & QueueFlags & { readonly json: boolean },
  { names, ifAbsent }: WantedQueues,
  use: (store: Store) => Promise<T>,
): Promise<T> {
  const api = chosenApi(flags, context);
  const known = api === undefined ? await knownWorker(flags, context) : undefined;
  const whole = known?.definition;
  const named = [...new Set(names)].map((name) => defineQueue(name, whole, { found: known?.found }));
  if (api !== undefined) return await use({ call: callsTo(api), named: names });
  return await withBroker(context, flags.broker, async (broker, spec) => {
    announceBroker(context, flags, spec);
    const chosen = chosenPartitions(context, flags.broker);
    const worker = whole && chosen ? definitionIn(chosen.list, chosen.names[0] as string, whole) : whole;
    if (ifAbsent !== "create") assertThere(spec);
    const listsAbsent = ifAbsent === "list" || (ifAbsent === "listDeclared" && worker !== undefined);
    const queues = new Map<string, OpenQueue>();
    const listed: ListedQueue[] = [];
    for (const definition of named.length > 0 ? named : await allQueues(broker, worker, context.io)) {
      const { name } = definition;
      try {
        const queue = await openQueue(broker, definition, worker, ifAbsent === "create");
        queues.set(name, { definition, queue });
        listed.push({ queue: name });
      } catch (error) {
        if (!(listsAbsent && error instanceof QueueAbsentError))
          await refuseAbsent(error, broker, name, worker !== undefined);
        listed.push({ queue: name, absent: true });
      }
    }
    const call = ownApi({ broker, platform: context.platform, worker, queues });
    return await use({ call, named: [], listed, worker });
  });
}
