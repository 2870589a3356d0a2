/**
 * Reads the runs that `check` replays, through a broker or the HTTP API. Writes nothing.
 *
 * @module
 */
import { type Broker, type BrokerQueue, type JobState, supports } from "../../../src/broker.ts";
import type { WorkerDefinition } from "../../../src/define/worker.ts";
import { notSupported, QueueAbsentError } from "../../../src/errors.ts";
import { hasJobSteps, isRun } from "../../../src/job/saved.ts";
import { shownId } from "../../../src/names.ts";
import { idToSegment } from "../../../src/util/id_paths.ts";
import { journalOf, type SavedJournal } from "../../../src/workflow/check.ts";
import type { Io } from "../io.ts";
import { allQueues, offered, openQueue } from "../queues.ts";
import { type Api, ApiError, request } from "../store/api.ts";
import { apiStore, queueReports } from "../store/api_store.ts";

/** The most jobs that the HTTP API lists. */
export const MAX_LISTED = 1_000;

export interface ListedRun {
  readonly id: string;
  /** Returns `"job.step"` for a job that has begun with that, and undefined if it has saved no work or is gone. */
  read(): Promise<SavedJournal | "job.step" | undefined>;
}

export interface StoredQueue {
  readonly name: string;
  /**
   * Returns the runs of a state, and the number of jobs that the list had no room for.
   *
   * @param withSteps true to also return the jobs that may have begun with `job.step`.
   */
  list(state: JobState, withSteps: boolean): Promise<{ runs: ListedRun[]; unlisted: number }>;
}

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
      async list(state, withSteps) {
        opening ??= openQueue(broker, definition, worker, false).catch((error) => {
          if (error instanceof QueueAbsentError) return undefined;
          throw error;
        });
        const queue = await opening;
        if (queue === undefined) return { runs: [], unlisted: 0 };
        if (!supports(broker, "commit")) throw notSupported(broker, "workflows", "");
        const peek = offered(broker, queue, "peek", queue.peek);
        const find = offered(broker, queue, "looking up single jobs", queue.find);
        const jobs = await peek(state, 1_000_000_000, { withBodies: false });
        const begun = jobs.filter((job) => isRun(job) || (withSteps && hasJobSteps(job)));
        const runs = begun.map(
          ({ id }): ListedRun => ({
            id: shownId(id),
            async read() {
              const job = await find(id, state === "dead" ? [state] : ["held", "ready", "delayed"]);
              return job && ((await journalOf(queue, job)) ?? (hasJobSteps(job) ? "job.step" : undefined));
            },
          }),
        );
        return { runs, unlisted: 0 };
      },
    };
  });
}

/** Returns the queues of the deployed app. */
export async function queuesOfApi(api: Api): Promise<StoredQueue[]> {
  return (await queueReports(api, [])).map(({ queue: name, sizes }) => ({
    name,
    async list(state, withSteps) {
      const queue = await apiStore(api, []).open(name, false);
      const jobs = await queue.peek(state, MAX_LISTED, { withBodies: false });
      const hasStepsOf = async (id: string): Promise<"job.step" | undefined> => {
        const { steps = {}, waitingFor, children } = (await queue.job(id, false)) ?? {};
        const hasWork = Object.keys(steps).length > 0 || (waitingFor ?? children) !== undefined;
        return hasWork ? "job.step" : undefined;
      };
      const runs = jobs.flatMap((job): ListedRun[] => {
        const { id } = job;
        const read: ListedRun["read"] = async () =>
          ("run" in job ? await journalAt(api, name, id) : undefined) ??
          (withSteps ? hasStepsOf(id) : undefined);
        return "run" in job || withSteps ? [{ id, read }] : [];
      });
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
