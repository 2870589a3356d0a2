/**
 * Reads the runs that `check` replays, through a broker or the HTTP API. Writes nothing.
 *
 * @module
 */

import type { Broker, BrokerQueue } from "../../../src/broker.ts";
import type { WorkerDefinition } from "../../../src/define/worker.ts";
import { QueueAbsentError } from "../../../src/errors.ts";
import { type StoredQueue, type StoredRun, storedRuns } from "../../../src/workflow/check_queues.ts";
import type { Context } from "../command.ts";
import { allQueues, openQueue } from "../queues.ts";
import { type Api, callsTo } from "../store/api.ts";
import { MAX_LISTED, ManagedQueue } from "../store/managed_queue.ts";
import { queueReports } from "../store/queue_reports.ts";
import type { StoredBodies } from "./bodies.ts";
import { bodiesAtApi, bodiesAtBroker } from "./stored_bodies.ts";

export type CheckedQueue = StoredQueue & StoredBodies;

/** Returns the worker's queues and the broker's others. One that does not exist is empty. */
export async function queuesOfBroker(
  broker: Broker,
  worker: WorkerDefinition,
  { io, platform }: Pick<Context, "io" | "platform">,
): Promise<CheckedQueue[]> {
  return (await allQueues(broker, worker, io)).map((definition) => {
    let opening: Promise<BrokerQueue | undefined> | undefined;
    const open = (): Promise<BrokerQueue | undefined> =>
      (opening ??= openQueue(broker, definition, worker, false).catch((error) => {
        if (error instanceof QueueAbsentError) return undefined;
        throw error;
      }));
    return {
      ...bodiesAtBroker(definition.name, open, platform),
      async list(state) {
        const queue = await open();
        return { runs: queue ? await storedRuns(broker, queue, state) : [], unlisted: 0 };
      },
    };
  });
}

/** Returns the queues of the deployed app. */
export async function queuesOfApi(api: Api): Promise<CheckedQueue[]> {
  const call = callsTo(api);
  return (await queueReports(call, [])).map(({ queue: name, sizes }) => ({
    ...bodiesAtApi(name, call),
    async list(state) {
      const queue = new ManagedQueue(call, name);
      const jobs = await queue.peek(state, MAX_LISTED, { withBodies: false });
      const hasStepsOf = async (id: string): Promise<"job.step" | undefined> => {
        const { steps = {}, waitingFor, children, run } = (await queue.job(id, false)) ?? {};
        const hasWork = Object.keys(steps).length > 0 || (waitingFor ?? children) !== undefined;
        // If the job has begun a run since it was listed, its steps are not those of `job.step`.
        return hasWork && run === undefined ? "job.step" : undefined;
      };
      // A list does not show a job's steps, so each plain job costs a request.
      const runs = jobs.map(
        (job): StoredRun => ({
          id: job.id,
          read: () => ("run" in job ? queue.journal(job.id) : hasStepsOf(job.id)),
        }),
      );
      // Without a count, a full list may lack any number of jobs.
      const count = state === "done" || sizes === null ? MAX_LISTED + 1 : sizes[state];
      return { runs, unlisted: jobs.length < MAX_LISTED ? 0 : Math.max(0, count - MAX_LISTED) };
    },
  }));
}
