/**
 * Compares the rate of plain jobs with that of an earlier commit. Prints the medians of runs that take turns, and
 * the quartiles of their ratios.
 *
 * `bun bench/programs/plain_release.ts COMMIT [rounds] [worker|drain]`. A drain has the paid plan's requests.
 *
 * @module
 */
import { startNats } from "../../tests/support/nats_server.ts";
import { startPostgres } from "../../tests/support/postgres_server.ts";
import { startRedis } from "../../tests/support/redis_server.ts";
import { load, ROOT, unpack } from "../../tests/upgrades/stored/releases.ts";
import { alternate } from "../support/alternate.ts";
import { median, quantile, written } from "../support/figures.ts";
import { newDatabase, Scratch } from "../support/servers.ts";

const JOBS = 10_000;
const [commit = "23faddf0", rounds = "15", way = "worker"] = process.argv.slice(2);

/** Jobs per second of the clock, and of this process's CPU time. */
type Rates = Readonly<Record<"clock" | "CPU", number>>;

async function measure(root: string, url: string): Promise<Rates> {
  const { bunPlatform, chooseBroker, openBroker } = await import(`${root}/runtimes/bun/mod.ts`);
  await using version = await load(root, await openBroker(chooseBroker(url, {}), bunPlatform(), () => {}));
  const { eddy, broker, platform } = version;
  const queue = eddy.queue(crypto.randomUUID());
  const bodies = Array.from({ length: JOBS }, (_, body) => ({ body }));
  await new eddy.Producer({ broker, platform }).enqueueMany(queue, bodies);
  const done = Promise.withResolvers<void>();
  let left = JOBS;
  const handler = queue.handle(() => void (--left === 0 && done.resolve()), { concurrency: 16 });
  const { createJobs } = await import(`${root}/runtimes/app/mod.ts`);
  const jobs = createJobs({ queues: [handler], broker: () => broker, log() {} });
  const [startedAt, usage] = [performance.now(), process.cpuUsage()];
  const running = way === "drain" ? jobs.drain({ budget: { maxRequests: 10_000 } }) : jobs.start();
  await running.then(() => done.promise);
  const [ms, { user, system }] = [performance.now() - startedAt, process.cpuUsage(usage)];
  await jobs.close();
  return { clock: (1e3 * JOBS) / ms, CPU: (1e6 * JOBS) / (user + system) };
}

await using stack = new AsyncDisposableStack();
const earlier = stack.use(unpack(commit));
const scratch = stack.adopt(new Scratch(), (one) => one.remove());
const redis = stack.adopt(await startRedis(), (one) => one.stop());
const postgres = stack.adopt(await startPostgres("autovacuum=off"), (one) => one.stop());
const nats = stack.adopt(await startNats(), (one) => one.stop());
const STORES = {
  SQLite: () => `sqlite:${scratch.file()}`,
  Redis: () => redis.command("FLUSHALL").then(() => redis.url),
  Postgres: () => newDatabase(postgres, "off"),
  NATS: () => nats.url,
};

for (const [store, empty] of Object.entries(STORES)) {
  const contenders = [ROOT, earlier.root].map((root) => async () => measure(root, await empty()));
  await alternate(2, contenders);
  const [today = [], before = []] = await alternate(Number(rounds), contenders);
  for (const by of ["clock", "CPU"] as const) {
    const rates = [today, before].map((runs) => written(median(runs.map((run) => run[by]))));
    const ratios = today.map((run, round) => run[by] / (before[round] as Rates)[by]);
    const [low, middle, high] = [0.25, 0.5, 0.75].map((q) => quantile(ratios, q).toFixed(2));
    console.log(`${store}, by ${by}: ${rates.join(" and ")} jobs/s, ratio ${middle} (${low} to ${high})`);
  }
}
