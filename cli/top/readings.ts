/**
 * Reads the sizes and the history of queues, and the counters of a worker, for `top`.
 *
 * @module
 */

import type { Broker, BrokerQueue } from "../../src/broker.ts";
import type { QueueDefinition } from "../../src/define/queue.ts";
import type { WorkerDefinition } from "../../src/define/worker.ts";
import { QueueAbsentError } from "../../src/errors.ts";
import { activityOf, type QueueReading, readQueue } from "../../src/history/activity.ts";
import type { QueueReport } from "../../src/http/queues.ts";
import type { Platform } from "../../src/platform.ts";
import { didYouMean } from "../../src/util/validate.ts";
import { allQueues } from "../commands/stats.ts";
import { CommandError } from "../flags.ts";
import type { Io } from "../io.ts";
import { offered, openQueue } from "../queues.ts";

/** Returns the present state of all queues that are shown. */
export type Read = () => Promise<readonly QueueReport[]>;

/**
 * How often the broker's queues are listed, in milliseconds. Some brokers search all of their keys for that.
 */
const LIST_EVERY_MS = 30_000;

export interface AtBroker {
  readonly broker: Broker;
  readonly worker: WorkerDefinition | undefined;
  /** The queues to show. If there are none, all are shown. */
  readonly named: readonly QueueDefinition[];
  readonly io: Pick<Io, "err">;
  readonly platform: Pick<Platform, "now" | "wallNow">;
}

/** Returns a function that asks the broker. */
export function readBroker({ broker, worker, named, io, platform }: AtBroker): Read {
  const opened = new Map<string, BrokerQueue>();
  let queues = named;
  let listedAt: number | undefined;

  const read = async (definition: QueueDefinition): Promise<QueueReading> => {
    try {
      const known = opened.get(definition.name);
      const queue = known ?? (await openQueue(broker, definition, worker, false));
      opened.set(definition.name, queue);
      const count = offered(broker, queue, "counting jobs", queue.sizes);
      return worker?.history === false ? { sizes: await count() } : await readQueue(broker, queue);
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
          ...activityOf(reading, platform.wallNow()),
        };
      }),
    );
  };
}

/** The longest time that a worker's HTTP API may take, in milliseconds. */
const HTTP_TIMEOUT_MS = 10_000;

export interface AtWorker {
  /** The address of a worker's HTTP API, with the path that it is mounted at. */
  readonly url: URL;
  readonly token: string | undefined;
  /** The names of the queues to show. If there are none, all are shown. */
  readonly named: readonly string[];
  readonly platform: Pick<Platform, "fetch">;
}

/** Returns a function that asks a worker's HTTP API. It rejects with a {@linkcode CommandError}. */
export function readWorker({ url, token, named, platform }: AtWorker): Read {
  const path = new URL(`${url.pathname.replace(/\/$/, "")}/v1/queues`, url);
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
  const readFrom = async (cursor: number): Promise<readonly QueueReport[]> => {
    const page = cursor === 0 ? path : new URL(`?cursor=${cursor}`, path);
    let response: Response;
    let body: { readonly queues?: unknown; readonly cursor?: unknown; readonly error?: unknown };
    try {
      response = await platform.fetch(page, { headers, signal: AbortSignal.timeout(HTTP_TIMEOUT_MS) });
      body = Object(await response.json().catch(() => undefined));
    } catch {
      throw new CommandError(`Cannot reach ${url.origin}. Is a worker with --http running there?`);
    }
    if (response.status === 401) {
      throw new CommandError(
        `${url.origin} refused the token. Set EDDY_HTTP_TOKEN or EDDY_HTTP_READ_TOKEN to the worker's`,
      );
    }
    if (!response.ok) {
      const reason = typeof body.error === "string" ? `: ${body.error}` : "";
      throw new CommandError(`${url.origin} responded with ${response.status}${reason}`);
    }
    if (!Array.isArray(body.queues)) {
      throw new CommandError(`${url.origin} is not the HTTP API of a worker. Correct --url`);
    }
    const next = Number(body.cursor);
    return next > cursor ? [...body.queues, ...(await readFrom(next))] : body.queues;
  };
  return async () => chosen(await readFrom(0), named);
}

function chosen(reports: readonly QueueReport[], named: readonly string[]): readonly QueueReport[] {
  if (named.length === 0) return reports;
  const names = reports.map(({ queue }) => queue);
  const absent = named.find((name) => !names.includes(name));
  if (absent !== undefined) {
    throw new CommandError(`The worker has no queue "${absent}". ${didYouMean(absent, names)}`);
  }
  return reports.filter(({ queue }) => named.includes(queue));
}
