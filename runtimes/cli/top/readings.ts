/**
 * Reads the sizes and the history of queues from a broker, for `top`.
 *
 * @module
 */

import type { Broker, BrokerQueue } from "../../../src/broker.ts";
import type { QueueDefinition } from "../../../src/define/queue.ts";
import type { WorkerDefinition } from "../../../src/define/worker.ts";
import { QueueAbsentError } from "../../../src/errors.ts";
import type { QueueReport } from "../../../src/http/monitoring/queue_reports.ts";
import { queueWith } from "../../../src/job/broker_kinds.ts";
import type { Platform } from "../../../src/platform.ts";
import { troubledRuns } from "../../../src/producer/problems.ts";
import {
  activityOf,
  type QueueReading,
  readQueue,
  suspicionsOf,
} from "../../../src/worker/history/activity.ts";
import type { Io } from "../output/io.ts";
import { allQueues, openQueue } from "../queues.ts";

/** Returns the present state of all queues that are shown. */
export type ReadQueues = () => Promise<readonly QueueReport[]>;

/**
 * How often the broker's queues are listed, in milliseconds. Some brokers search all of their keys for that.
 */
const LIST_EVERY_MS = 30_000;

interface AtBroker {
  readonly broker: Broker;
  readonly worker: WorkerDefinition | undefined;
  /** The queues to show. If there are none, all are shown. */
  readonly named: readonly QueueDefinition[];
  readonly io: Pick<Io, "err">;
  readonly platform: Platform;
}

/** Returns a function that asks the broker. */
export function readBroker({ broker, worker, named, io, platform }: AtBroker): ReadQueues {
  const opened = new Map<string, BrokerQueue>();
  let queues = named;
  let listedAt: number | undefined;

  const read = async (definition: QueueDefinition): Promise<QueueReading & Pick<QueueReport, "runs">> => {
    try {
      const known = opened.get(definition.name);
      const queue = known ?? (await openQueue(broker, definition, worker, false));
      opened.set(definition.name, queue);
      const counted = queueWith({ broker, queue }, "sizes");
      const reading =
        worker?.history === false ? { sizes: await counted.sizes() } : await readQueue(broker, queue);
      return {
        ...reading,
        ...(await troubledRuns(
          { broker, queue, platform, isWorkflow: undefined },
          reading.sizes,
          suspicionsOf(reading),
        )),
      };
    } catch (error) {
      // A queue of the worker may be unused so far.
      if (error instanceof QueueAbsentError) return { sizes: null };
      throw error;
    }
  };

  return async () => {
    const now = platform.now();
    if (named.length === 0 && (listedAt === undefined || now - listedAt >= LIST_EVERY_MS)) {
      // A broker that cannot list its queues is reported once.
      queues = await allQueues(broker, worker, listedAt === undefined ? io : { err: () => {} });
      listedAt = now;
    }
    return await Promise.all(
      queues.map(async (one) => {
        const reading = await read(one);
        return {
          queue: one.name,
          sizes: reading.sizes,
          stats: null,
          ...(reading.runs && { runs: reading.runs }),
          ...activityOf(reading, platform.wallNow()),
        };
      }),
    );
  };
}
