/**
 * Serves the routes of the HTTP API inside a command that has opened a broker. There is no socket.
 *
 * @module
 */

import { Hono } from "hono/tiny";
import type { Broker, BrokerQueue } from "../../../src/broker.ts";
import type { QueueDefinition } from "../../../src/define/queue.ts";
import type { WorkerDefinition } from "../../../src/define/worker.ts";
import { storedReport } from "../../../src/http/history/stored.ts";
import { QueueRegistry } from "../../../src/http/registry.ts";
import { Refusal } from "../../../src/http/request.ts";
import { eraseRoute } from "../../../src/http/routes/erase.ts";
import { groupRoutes } from "../../../src/http/routes/groups.ts";
import { jobRoutes } from "../../../src/http/routes/jobs.ts";
import { queueRoutes } from "../../../src/http/routes/queues.ts";
import { runRoutes } from "../../../src/http/routes/runs.ts";
import { scheduleRoutes } from "../../../src/http/routes/schedules.ts";
import { signalRoutes } from "../../../src/http/routes/signals.ts";
import type { ControlTarget } from "../../../src/job/control_target.ts";
import type { Platform } from "../../../src/platform.ts";
import { Producer } from "../../../src/producer/producer.ts";
import { type QueueReading, readQueue } from "../../../src/worker/history/activity.ts";
import { ApiError, type CallApi } from "./api.ts";

export interface OpenQueue {
  readonly definition: QueueDefinition;
  readonly queue: BrokerQueue;
}

interface OwnApiOptions {
  readonly broker: Broker;
  readonly platform: Platform;
  readonly worker: WorkerDefinition | undefined;
  readonly queues: ReadonlyMap<string, OpenQueue>;
}

/** Returns the function that calls the routes for these queues. */
export function ownApi(options: OwnApiOptions): CallApi {
  const { broker, platform } = options;
  const registry = new CommandQueues(options);
  const producer = new Producer({ broker, platform });
  const app = new Hono()
    // Errors are rethrown. The server's handler would hide ids and the broker's reasons from the user.
    .onError((error) => {
      if (!(error instanceof Refusal)) throw error;
      throw new ApiError(error.message, error.status, { code: error.code, ...error.data });
    })
    .route("/", jobRoutes({ registry, producer }))
    .route("/", runRoutes(registry))
    .route("/", eraseRoute({ registry, producer, coversUndeclared: true }))
    .route("/", signalRoutes({ registry, producer, maxBodyBytes: Number.POSITIVE_INFINITY }))
    .route("/", groupRoutes(registry))
    .route("/", scheduleRoutes({ registry, broker, platform }))
    .route(
      "/",
      queueRoutes({ registry, platform, worker: undefined, history: undefined }, (stored, minutes) =>
        storedReport(stored, minutes, platform.wallNow()),
      ),
    );
  return async (path, { body }) => {
    const init = body === undefined ? {} : { method: "POST", body: JSON.stringify(body) };
    return await (await app.request(path, init)).json();
  };
}

/** Has only the queues that the command has opened. A server's registry would create missing ones. */
class CommandQueues extends QueueRegistry {
  override readonly callerCanWait: boolean = true;
  readonly #queues: OwnApiOptions["queues"];

  constructor({ broker, platform, worker, queues }: OwnApiOptions) {
    super(worker, broker, platform);
    this.#queues = queues;
  }

  override get names(): readonly string[] {
    return [...this.#queues.keys()];
  }

  override get servesUndeclared(): boolean {
    return false;
  }

  /** Otherwise the command would skip counting troubled runs if the history has recorded none. */
  override get showsHistory(): boolean {
    return false;
  }

  override define(name: string): QueueDefinition {
    return this.#queues.get(name)!.definition;
  }

  override async open(name: string): Promise<BrokerQueue> {
    return this.#queues.get(name)!.queue;
  }

  override async read(name: string): Promise<QueueReading> {
    return await readQueue(this.broker, await this.open(name));
  }

  override workflows(named: string | undefined): Promise<ControlTarget[]> {
    return Promise.all((named === undefined ? this.names : [named]).map((name) => this.target(name)));
  }
}
