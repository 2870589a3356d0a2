/**
 * Reads the runs that `check` replays, through a broker or the HTTP API. Writes nothing.
 *
 * @module
 */

import type { Broker, BrokerQueue } from "../../../src/broker.ts";
import type { WorkerDefinition } from "../../../src/define/worker.ts";
import { QueueAbsentError } from "../../../src/errors.ts";
import { idToSegment } from "../../../src/util/id_paths.ts";
import type { SavedJournal } from "../../../src/workflow/check.ts";
import { type StoredQueue, type StoredRun, storedRuns } from "../../../src/workflow/check_queues.ts";
import type { Io } from "../output/io.ts";
import { allQueues, openQueue } from "../queues.ts";
import { type Api, ApiError, request } from "../store/api.ts";
import { apiStore, queueReports } from "../store/api_store.ts";

/** The most jobs that the HTTP API lists. */
export const MAX_LISTED = 1_000;

/** Returns the worker's queues and the broker's others. One that does not exist is empty. */
export async function queuesOfBroker(
  broker: Broker,
  worker: WorkerDefinition,
  io: Pick<Io, "err">,
): Promise<StoredQueue[]> {
  return (await allQueues(broker, worker, io)).map((definition) => {
    let opening: Promise<BrokerQueue | undefined> | undefined;
    return {
      name: definition.name,
      async list(state) {
        opening ??= openQueue(broker, definition, worker, false).catch((error) => {
          if (error instanceof QueueAbsentError) return undefined;
          throw error;
        });
        const queue = await opening;
        return { runs: queue ? await storedRuns(broker, queue, state) : [], unlisted: 0 };
      },
    };
  });
}

/** Returns the queues of the deployed app. */
export async function queuesOfApi(api: Api): Promise<StoredQueue[]> {
  return (await queueReports(api, [])).map(({ queue: name, sizes }) => ({
    name,
    async list(state) {
      const queue = await apiStore(api, []).open(name, false);
      const jobs = await queue.peek(state, MAX_LISTED, { withBodies: false });
      const hasStepsOf = async (id: string): Promise<"job.step" | undefined> => {
        const { steps = {}, waitingFor, children, run } = (await queue.job(id, false)) ?? {};
        const hasWork = Object.keys(steps).length > 0 || (waitingFor ?? children) !== undefined;
        // A run may have begun since the list was read.
        return hasWork && run === undefined ? "job.step" : undefined;
      };
      // A list does not show a job's steps, so each plain job costs a request.
      const runs = jobs.map(
        (job): StoredRun => ({
          id: job.id,
          read: () => ("run" in job ? journalAt(api, name, job.id) : hasStepsOf(job.id)),
        }),
      );
      // Without a count, a full list may lack any number of jobs.
      const count = state === "done" || sizes === null ? MAX_LISTED + 1 : sizes[state];
      return { runs, unlisted: jobs.length < MAX_LISTED ? 0 : Math.max(0, count - MAX_LISTED) };
    },
  }));
}

async function journalAt(api: Api, queue: string, id: string): Promise<SavedJournal | undefined> {
  const path = `/queues/${queue}/jobs/${idToSegment(id)}/journal`;
  try {
    return await request<SavedJournal>(api, path, { expects: "entries" });
  } catch (error) {
    if (error instanceof ApiError && error.reply.code === "unknown-job") return undefined;
    throw error;
  }
}
