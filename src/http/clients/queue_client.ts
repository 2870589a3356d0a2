/**
 * The client's calls for whole queues and their schedules. They follow the rules of those of `jobs`.
 *
 * @module
 */

import type { QueueRef } from "../../define/enqueue_options.ts";
import type { BulkAction, BulkPage, BulkResult } from "../../job/list/types.ts";
import type { ClearOptions, QueueCounts, RedriveOptions } from "../../producer/queue_control.ts";
import type { Redriven } from "../../producer/redrive.ts";
import type { BulkOptions, RunQuery } from "../../producer/run_queries.ts";
import type { ListedJob } from "../../producer/shown_job.ts";
import type { JobPage, PeekQuery } from "../../producer/whole_queues.ts";
import type { Schedule } from "../../schedules/declare.ts";
import type { ScheduleDetails } from "../../schedules/details.ts";
import type { Duration } from "../../util/duration.ts";
import { idToSegment } from "../../util/id_paths.ts";

type AnyQueue = string | Pick<QueueRef, "name">;

export interface QueueClient {
  counts(queue: AnyQueue): Promise<QueueCounts>;
  /** Each `body` is the stored text. One that is no text comes as `bodyBase64`. */
  peek(
    queue: AnyQueue,
    query: PeekQuery,
  ): Promise<JobPage<string | undefined, ListedJob & { bodyBase64?: string }>>;
  bulk(
    action: BulkAction,
    query: Omit<RunQuery, "queue"> & { readonly queue: AnyQueue },
    options?: BulkOptions,
  ): Promise<BulkResult>;
  erase(filter: { readonly key: string }, options?: BulkOptions): Promise<BulkResult>;
  redrive(queue: AnyQueue, options?: RedriveOptions): Promise<Omit<Redriven, "absent">>;
  clear(queue: AnyQueue, options: ClearOptions): Promise<number>;
  pauseQueue(queue: AnyQueue, options?: { readonly for?: Duration }): Promise<void>;
  resumeQueue(queue: AnyQueue): Promise<void>;
  readonly schedules: {
    set(schedule: Schedule): Promise<void>;
    list(queue: AnyQueue): Promise<readonly ScheduleDetails[]>;
    /** Returns the id of the new job, or undefined if there is no such schedule. */
    trigger(queue: AnyQueue, name: string): Promise<string | undefined>;
  } & Record<"pause" | "resume" | "remove", (queue: AnyQueue, name: string) => Promise<boolean>>;
}

/** Sends a GET, or a POST with this body, which is not repeated. `expects` names a field of the reply. */
type Ask = <Reply>(path: string, expects: keyof Reply & string, body?: object) => Promise<Reply>;

export function queueClient(ask: Ask, pathOf: (queue: AnyQueue) => string): QueueClient {
  const field = async <T>(queue: AnyQueue, rest: string, name: string, body?: object): Promise<T> =>
    (await ask<Record<string, T>>(`${pathOf(queue)}/${rest}`, name, body))[name] as T;
  const edit = (queue: AnyQueue, name: string, action: string, body = {}): Promise<string | undefined> =>
    field<string>(
      queue,
      `schedules/${idToSegment(name)}/${action}`,
      action === "trigger" ? "id" : "schedule",
      body,
    ).catch((error) => (error.code === "unknown-schedule" ? undefined : Promise.reject(error)));
  const inPages = async (path: string, filter: object, options: BulkOptions = {}): Promise<BulkResult> => {
    const query = exact(filter);
    let { onProgress, cursor } = options;
    let all: BulkResult = { changed: 0, refused: [] };
    do {
      const page: BulkPage = await ask<BulkPage>(path, "changed", { ...query, cursor });
      const { changed, refused, cursor: next, ...rest } = page;
      all = { ...all, ...rest, changed: all.changed + changed, refused: [...all.refused, ...refused] };
      cursor = next;
      onProgress?.({ ...all, cursor });
    } while (cursor);
    return all;
  };
  return {
    counts: (queue) => field(queue, "counts", "counts"),
    async peek(queue, { state, limit = 50, cursor = "", ...rest }) {
      const query = new URLSearchParams({ ...exact(rest), limit: `${limit}`, cursor, bodies: "true" });
      return ask(`${pathOf(queue)}/${stateOf(state)}?${query}`, "jobs");
    },
    async bulk(action, filter, options) {
      const { queue } = filter;
      const query = typeof queue === "object" ? { ...filter, queue: queue?.name } : filter;
      return inPages(`/v1/runs/${action}`, query, options);
    },
    erase: (filter, options) => inPages("/v1/erase", filter, options),
    redrive: async (queue, options = {}) => ask(`${pathOf(queue)}/redrive`, "redriven", exact(options)),
    clear: (queue, { state, ...rest }) =>
      field(queue, "clear", "cleared", { ...rest, states: [state].flat().map(stateOf) }),
    pauseQueue: async (queue, options = {}) => void (await field(queue, "pause", "paused", exact(options))),
    resumeQueue: async (queue) => void (await field(queue, "resume", "paused", {})),
    schedules: {
      set: async ({ queue, name, job, ...rest }) =>
        void (await edit(queue, name, "set", { ...job, ...rest })),
      list: (queue) => field(queue, "schedules", "schedules"),
      trigger: (queue, name) => edit(queue, name, "trigger"),
      pause: (queue, name) => edit(queue, name, "pause").then(Boolean),
      resume: (queue, name) => edit(queue, name, "resume").then(Boolean),
      remove: (queue, name) => edit(queue, name, "remove").then(Boolean),
    },
  };
}

function stateOf(state: string): string {
  return state === "running" ? "held" : state === "failed" ? "dead" : state;
}

/** Returns a request's fields. Refuses an undefined one, which would select more jobs or pause for ever. */
function exact(filter: object): object {
  const fields = Object.entries(filter).map(([name, value]) => {
    if (value === undefined) throw new TypeError(`Invalid ${name}: it is undefined`);
    return [name, value instanceof Date ? value.getTime() : value];
  });
  return Object.fromEntries(fields);
}
