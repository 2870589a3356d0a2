/**
 * Runs a worker in each chosen partition, and serves the HTTP API of all.
 *
 * @module
 */

import type { Broker } from "../../../src/broker.ts";
import { partitionsApp } from "../../../src/http/partitions.ts";
import { definitionIn, logIn } from "../../../src/partitions/definition.ts";
import { startWorkers, type WorkersDeps } from "../../../src/partitions/workers.ts";
import type { RunningWorker } from "../../../src/worker/worker.ts";
import { launchWorker } from "../../../src/worker/worker.ts";
import type { FetchHandler } from "../../address.ts";
import { describeBroker } from "../../brokers/spec.ts";
import type { EventLog } from "../output/event_log.ts";
import { checkSources } from "../queues.ts";
import type { OpenPartitions } from "./brokers.ts";

/** A broker with the worker's definition and log for it. */
export interface ServedBroker extends Pick<WorkersDeps, "definition" | "log"> {
  readonly broker: Broker;
}

export type AppOf = (served: ServedBroker, worker: RunningWorker | undefined) => Promise<FetchHandler>;

export interface StartedWorkers {
  readonly running: RunningWorker | undefined;
  /** Creates the HTTP app. Undefined without HTTP. */
  readonly app?: (() => Promise<FetchHandler>) | undefined;
}

/** @param appOf creates the app of one partition. Undefined without HTTP. */
export async function startInPartitions(
  { list, names, verify, open }: OpenPartitions,
  deps: Omit<WorkersDeps, "verify">,
  events: EventLog,
  appOf: AppOf | undefined,
): Promise<StartedWorkers> {
  const served = new Map<string, ServedBroker>();
  // No job starts unless all brokers can be used. The API also serves partitions that other processes run.
  for (const name of appOf ? list.names : names) {
    const { broker, spec } = await open(name);
    checkSources(spec, deps.definition);
    served.set(name, {
      broker,
      definition: definitionIn(list, name, deps.definition),
      log: logIn(name, deps.log),
    });
  }
  const apps = new Map<string, Promise<FetchHandler>>();
  const workers = new Map<string, RunningWorker>();
  const running = await startWorkers(
    names,
    async (name) => {
      const { broker, definition, log } = served.get(name) as ServedBroker;
      const on = events.in(name).listener;
      const worker = await launchWorker(definition, { broker, platform: deps.platform, log, on });
      log("info", "Ready", { broker: describeBroker((await open(name)).spec) });
      workers.set(name, worker);
      apps.delete(name);
      return worker;
    },
    { ...deps, verify },
  );
  if (appOf === undefined) return { running };
  const answer = async (name: string, request: Request): Promise<Response> => {
    // Until its worker starts, a partition has an app without one.
    const app = apps.get(name) ?? appOf(served.get(name) as ServedBroker, workers.get(name));
    apps.set(name, app);
    return await (await app)(request);
  };
  return {
    running,
    app: async () => partitionsApp({ list, verify, appOf: (name) => (request) => answer(name, request) }),
  };
}
