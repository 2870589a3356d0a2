/**
 * Runs jobs of many steps with Eddy, DBOS or OpenWorkflow. The clock runs from when each slot has its job
 * until the last step is saved, so that no poll interval counts.
 *
 * @module
 */
import { DBOS } from "@dbos-inc/dbos-sdk";
import { OpenWorkflow } from "openworkflow";
import { BackendPostgres } from "openworkflow/postgres";
import postgres from "postgres";
import { PostgresBroker } from "../../adapters/postgres/mod.ts";
import { defineWorker, Producer, queue, startWorker } from "../../src/mod.ts";
import { params, tell } from "../support/contender.ts";
import { herePlatform } from "../support/here.ts";

export interface StepsParams {
  readonly engine: "eddy" | "dbos" | "openworkflow";
  readonly url: string;
  readonly concurrency: number;
  /** The number of steps of a job. */
  readonly steps: number;
  /** How many jobs each slot runs, after half as many to warm up. */
  readonly waves: number;
}

/** The size of the pool that OpenWorkflow creates. */
const CONNECTIONS = 10;

type Step = (name: string, run: () => Promise<number>) => Promise<unknown>;
/** Starts a worker with a handler. Returns a function that starts a job. */
type Start = (handle: (step: Step) => Promise<void>) => Promise<() => Promise<unknown>>;

const { engine, url, concurrency, steps, waves } = params<StepsParams>();

const ENGINES: Record<StepsParams["engine"], Start> = {
  async eddy(handle) {
    const broker = new PostgresBroker({ client: postgres(url, { max: CONNECTIONS, onnotice: () => {} }) });
    const deps = { broker, platform: await herePlatform() };
    const jobs = queue("steps");
    const handler = jobs.handle((job) => handle((name, run) => job.step(name, run)), { concurrency });
    await startWorker(defineWorker({ queues: [handler] }), { ...deps, log: console.error });
    const producer = new Producer(deps);
    return () => producer.enqueue(jobs, null);
  },
  async dbos(handle) {
    const step: Step = (name, run) => DBOS.runStep(run, { name });
    const workflow = DBOS.registerWorkflow(() => handle(step), { name: "steps" });
    DBOS.setConfig({
      name: "bench",
      systemDatabaseUrl: url,
      systemDatabasePoolSize: CONNECTIONS,
      enableOTLP: false,
      logLevel: "error",
    });
    await DBOS.launch();
    return () => DBOS.startWorkflow(workflow)();
  },
  async openworkflow(handle) {
    const client = new OpenWorkflow({ backend: await BackendPostgres.connect(url) });
    const workflow = client.defineWorkflow({ name: "steps" }, ({ step }) =>
      handle((name, run) => step.run({ name }, run)),
    );
    await client.newWorker({ concurrency }).start();
    return () => workflow.run();
  },
};

/** Resolves with the time at which the jobs of all slots have arrived. */
class Barrier {
  readonly #all = Promise.withResolvers<number>();
  readonly reached: Promise<number> = this.#all.promise;
  #left = concurrency;

  arrive(): Promise<number> {
    this.#left -= 1;
    if (this.#left === 0) this.#all.resolve(performance.now());
    return this.reached;
  }
}

// The bench would take a log line on standard output for the result.
console.log = console.error;

let start: Barrier;
let end: Barrier;
const startJob = await ENGINES[engine](async (step) => {
  await start.arrive();
  for (let n = 0; n < steps; n += 1) await step(`step-${n}`, async () => n);
  await end.arrive();
});

async function timeWaves(count: number): Promise<number> {
  let ms = 0;
  for (let wave = 0; wave < count; wave += 1) {
    [start, end] = [new Barrier(), new Barrier()];
    await Promise.all(Array.from({ length: concurrency }, startJob));
    ms += (await end.reached) - (await start.reached);
  }
  return ms;
}

await timeWaves(Math.floor(waves / 2));
tell({ ms: await timeWaves(waves) });
