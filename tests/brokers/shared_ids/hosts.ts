import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { createJobs } from "../../../runtimes/app/mod.ts";
import { testJobs } from "../../../runtimes/testing/test_jobs.ts";
import { startNats } from "../../support/nats_server.ts";
import { Workerd } from "../../support/workerd.ts";
import { STORES, type Store } from "../../support/workflow_stores.ts";
import { type Cell, outcomeOf, work } from "./cell.ts";

interface Host {
  play(cell: Cell): Promise<string>;
  stop(): Promise<unknown>;
}

async function withWorker(store: Store): Promise<Host> {
  const jobs = createJobs({ queues: [work], broker: () => store.connect(), log() {} });
  await jobs.start();
  return { play: (cell) => outcomeOf(jobs, cell), stop: () => jobs.close().then(() => store.stop()) };
}

export const HOSTS: Record<string, () => Promise<Host>> = {
  testJobs: async () => ({
    async play(cell) {
      const jobs = createJobs({ queues: [work], log() {} });
      await using app = testJobs(jobs);
      const passes: Promise<unknown>[] = [];
      const outcome = await outcomeOf(jobs, cell, () => void passes.push(app.pass(0)));
      await Promise.all(passes);
      return outcome;
    },
    async stop() {},
  }),
  SQLite: async () => withWorker(await STORES.sqlite()),
  Redis: async () => withWorker(await STORES.redis()),
  Postgres: async () => withWorker(await STORES.postgres()),
  async NATS() {
    const server = await startNats();
    return withWorker({
      connect: () => new NatsBroker({ url: server.url }),
      stop: () => server.stop(),
    });
  },
  async "a Durable Object"() {
    const workerd = await Workerd.start({
      entry: `${import.meta.dir}/worker.ts`,
      objects: { EDDY_QUEUE: "EddyQueue" },
    });
    return {
      play: (cell) => workerd.json("/", { method: "POST", body: JSON.stringify(cell) }),
      stop: () => workerd.stop(),
    };
  },
};
