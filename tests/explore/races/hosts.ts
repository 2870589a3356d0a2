/**
 * Plays histories on each broker, several at once.
 *
 * @module
 */
import postgres from "postgres";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { PostgresBroker } from "../../../adapters/postgres/mod.ts";
import { createJobs } from "../../../runtimes/app/mod.ts";
import type { Broker } from "../../../src/broker.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { startNats } from "../../support/nats_server.ts";
import { startPostgres } from "../../support/postgres_server.ts";
import { Workerd } from "../../support/workerd.ts";
import { STORES } from "../../support/workflow_stores.ts";
import { describeHistory, judge } from "./judge.ts";
import { Link } from "./links.ts";
import { type Plan, planOf, type Shares } from "./plan.ts";
import { type History, play, queuesOf } from "./play.ts";

/** Plays one history at a time, with its own queues and apps. */
interface Lane {
  play(plan: Plan): Promise<History>;
  close(): Promise<unknown>;
}

interface Host {
  lane(n: number): Promise<Lane>;
  stop(): Promise<unknown>;
}

function hostOf(server: Pick<Host, "stop">, connect: (link: Link) => Broker | Promise<Broker>): Host {
  async function lane(n: number): Promise<Lane> {
    const queues = queuesOf(`lane${n}`);
    const links = Array.from({ length: 6 }, () => new Link());
    const apps = links.map((link) =>
      createJobs({
        queues: Object.values(queues),
        log() {},
        broker(_, platform) {
          Object.assign(platform, { wallNow: () => Date.now() + link.place.skewMs });
          return connect(link);
        },
      }),
    );
    // A second worker can hide that the first one has missed a job.
    for (const jobs of n % 2 ? [apps[0]] : [apps[0], apps[3]]) await jobs.start();
    // A worker that loses a reply may wait for a lease, which the tests of the loop cover.
    const callers = apps.map((jobs, at) => ({
      jobs,
      loseReply: at === 0 ? undefined : (loses) => Object.assign(links[at], { loses }),
    }));
    return {
      play(plan) {
        for (const [at, link] of links.entries()) link.place = plan.places[at];
        return play(plan, queues, callers);
      },
      async close() {
        await Promise.all(apps.map((jobs) => jobs.close()));
        for (const link of links) link.stop();
      },
    };
  }
  return { lane, stop: () => server.stop() };
}

export const HOSTS: Record<string, () => Promise<Host>> = {
  async sqlite() {
    const store = await STORES.sqlite();
    return hostOf(store, (link) => link.around(store.connect()));
  },
  async redis() {
    const server = await startRedisOverHttp();
    return hostOf(server, async (link) => server.connect({ url: await link.to(server.gateway.url) }));
  },
  async postgres() {
    const server = await startPostgres("max_connections=500");
    return hostOf(server, async (link) => {
      const client = postgres(await link.to(server.url), { max: 4, onnotice() {} });
      return new PostgresBroker({ client, endsClient: true });
    });
  },
  async nats() {
    const server = await startNats({ version: "2.10" });
    return hostOf(server, async (link) => new NatsBroker({ url: await link.to(server.url) }));
  },
  /** The calls are only as far away as workerd puts them, and lose no replies. */
  async object() {
    const workerd = await Workerd.start({
      entry: `${import.meta.dir}/worker.ts`,
      objects: { EDDY_QUEUE: "EddyQueue" },
    });
    const play = (plan) => workerd.json<History>("/", { method: "POST", body: JSON.stringify(plan) });
    return { lane: async () => ({ play, async close() {} }), stop: () => workerd.stop() };
  },
};

/** Returns a report for each history that breaks a promise. */
export async function playSeeds(
  name: string,
  seeds: readonly number[],
  lanes: number,
  shares?: Shares,
): Promise<string[]> {
  const host = await HOSTS[name]();
  const waiting = [...seeds];
  const reports: string[] = [];
  async function playIn(n: number): Promise<void> {
    const lane = await host.lane(n);
    while (waiting.length > 0) {
      const seed = waiting.shift();
      const history = await lane.play(planOf(seed, shares));
      const broken = judge(history, name === "nats");
      if (broken.length > 0)
        reports.push(`${name}, seed ${seed}, ${broken.join("; ")}\n${describeHistory(history)}`);
    }
    await lane.close();
  }
  try {
    await Promise.all(Array.from({ length: lanes }, (_, n) => playIn(n)));
  } finally {
    await host.stop();
  }
  return reports;
}
