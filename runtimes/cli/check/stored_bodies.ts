/**
 * Reads the bodies for `check`, through a broker or the HTTP API. Writes nothing.
 *
 * @module
 */

import { type BrokerQueue, isFullQueue, type PendingJob, type RawBody } from "../../../src/broker.ts";
import { allGroups } from "../../../src/job/groups/lookup.ts";
import { isRun } from "../../../src/job/saved.ts";
import { shownId } from "../../../src/names.ts";
import type { Platform } from "../../../src/platform.ts";
import { readScheduleEntry } from "../../../src/schedules/entry.ts";
import { ScheduleStore } from "../../../src/schedules/store.ts";
import { fromBase64 } from "../../../src/util/base64.ts";
import type { ApiError, CallApi } from "../store/api.ts";
import { MAX_LISTED, ManagedQueue } from "../store/managed_queue.ts";
import type { NamedBody, StoredBodies } from "./bodies.ts";

/** @param open returns undefined if the queue does not exist. */
export function bodiesAtBroker(
  name: string,
  open: () => Promise<BrokerQueue | undefined>,
  platform: Platform,
): StoredBodies {
  return {
    name,
    async jobs(state) {
      const jobs = (await (await open())?.peek?.(state, 1_000_000_000)) ?? [];
      return jobs.filter((job) => !isRun(job)).map(({ id, body }) => ({ id: shownId(id), body }));
    },
    async finalJobs(targets) {
      const queue = await open();
      return (queue ? await allGroups(queue) : [])
        .filter(({ whenDone }) => targets.includes(whenDone.queue))
        .map(({ whenDone: { queue, job } }) => ({ queue, id: shownId(job.id), body: pendingBody(job) }));
    },
    async schedules() {
      const queue = await open();
      const read: NamedBody[] = [];
      for await (const page of queue && isFullQueue(queue)
        ? new ScheduleStore(queue, platform).pages()
        : []) {
        for (const { name, body, isDeclared, isRemoved } of page.map(readScheduleEntry))
          if (!isDeclared && !isRemoved) read.push({ id: shownId(name), body });
      }
      return { read, unread: 0 };
    },
  };
}

function pendingBody({ text, bytes = "" }: PendingJob["job"]): RawBody {
  return text ?? Uint8Array.from(bytes, (byte) => byte.charCodeAt(0));
}

export function bodiesAtApi(name: string, call: CallApi): StoredBodies {
  const own = new ManagedQueue(call, name);
  return {
    name,
    async jobs(state) {
      const jobs = await own.peek(state, MAX_LISTED, { withBodies: true });
      return jobs.filter((job) => !("run" in job)).map((job) => ({ id: job.id, body: shownBody(job) }));
    },
    async finalJobs(targets) {
      const found = [];
      for (const { queue, id } of (await own.groups()).map(({ whenDone }) => whenDone)) {
        const job = targets.includes(queue) ? await new ManagedQueue(call, queue).job(id, true) : undefined;
        if (job?.state === "delayed") found.push({ queue, id, body: shownBody(job) });
      }
      return found;
    },
    async schedules() {
      try {
        const all = (await own.schedulesWithBodies()).filter(({ declared }) => !declared);
        return { read: all.map((one) => ({ id: one.name, body: shownBody(one) })), unread: 0 };
      } catch (error) {
        // A deployed app that does not know the parameter `bodies` refuses it.
        if ((error as ApiError).status !== 400) throw error;
        return { read: [], unread: (await own.schedules()).filter(({ declared }) => !declared).length };
      }
    },
  };
}

function shownBody({
  body,
  bodyBase64 = "",
}: {
  readonly body?: string;
  readonly bodyBase64?: string;
}): RawBody {
  return body ?? fromBase64(bodyBase64);
}
