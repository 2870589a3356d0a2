/**
 * Measures whether jobs wait for Eddy: the share of the allowed slots that a limit keeps busy, beside BullMQ's
 * global concurrency, how much a slow job holds up jobs that each wait for the last, and how late a retry is
 * after a rolling deploy.
 *
 * `bun tools/install.ts bench && bun bench/programs/limited_slots.ts [rounds]`
 *
 * @module
 */
import { Queue, Worker } from "bullmq";
import { createJobs, type HandlerOptions, queue } from "../../runtimes/app/mod.ts";
import type { Broker } from "../../src/broker.ts";
import { uneven } from "../../tests/hosts/busy/call_figures.ts";
import { startRedisOverHttp } from "../../tests/support/gateway.ts";
import { STORES } from "../../tests/support/workflow_stores.ts";
import { alternate } from "../support/alternate.ts";
import { median } from "../support/figures.ts";
import { startLink } from "../support/link.ts";
import { commandsOf } from "../support/redis_cost.ts";
import { printColumns } from "../support/table.ts";

interface Limited {
  readonly limits: NonNullable<HandlerOptions["limits"]>;
  readonly keys?: number;
  /** The jobs that the limits let run at once. */
  readonly allowed: number;
}

type Figures = Record<string, number>;

const GLOBAL: Limited = { limits: { running: 4 }, allowed: 4 };
const CASES: Readonly<Record<string, Limited>> = {
  "running: 4": GLOBAL,
  "3 keys, perKey.running: 2": { limits: { perKey: { running: 2 } }, keys: 3, allowed: 6 },
  "5 ordered keys": { limits: { perKey: { ordered: true } }, keys: 5, allowed: 5 },
};
const SLOTS = 10;
const JOBS_PER_SLOT = 60;
const AWAY_MS = 20;
const CHAIN = 200;
const RETRY_MS = 1_000;
const UNTIL_IDLE_MS = 3_000;
const rounds = Number(process.argv[2] ?? 3);

/** Jobs of 100 ms on average, with exponentially distributed times. */
class Backlog {
  readonly times: readonly number[];
  readonly done: PromiseWithResolvers<void> = Promise.withResolvers();
  readonly #allowed: number;
  readonly #spans: (readonly [from: number, to: number])[] = [];

  constructor({ allowed }: Limited) {
    this.#allowed = allowed;
    this.times = Array.from({ length: allowed * JOBS_PER_SLOT }, (_, n) => -100 * Math.log(uneven(n, 1, 0)));
  }

  async run(ms: number): Promise<void> {
    const from = performance.now();
    await Bun.sleep(ms);
    if (this.#spans.push([from, performance.now()]) === this.times.length) this.done.resolve();
  }

  /** Covers the time from a tenth to two thirds of the starts, in which every key has jobs left. */
  get busyPercent(): number {
    const starts = this.#spans.map(([from]) => from).sort((a, b) => a - b);
    const [begin = 0, end = 0] = [0.1, 2 / 3].map((share) => starts[Math.floor(share * starts.length)]);
    const within = this.#spans.map(([from, to]) => Math.max(0, Math.min(end, to) - Math.max(begin, from)));
    return (100 * within.reduce((sum, ms) => sum + ms)) / (end - begin) / this.#allowed;
  }
}

const redis = await startRedisOverHttp();

async function withEddy(limited: Limited, host: "worker" | "drain", url: string): Promise<Figures> {
  const { limits, keys } = limited;
  const backlog = new Backlog(limited);
  const work = queue<number>(crypto.randomUUID()).handle((job) => backlog.run(job.body), {
    concurrency: SLOTS,
    limits,
  });
  const jobs = createJobs({ broker: () => redis.connect({ url }), queues: [work], log: () => {} });
  await jobs.enqueueMany(
    work,
    backlog.times.map((body, n) => ({ body, ...(keys && { key: `k${n % keys}` }) })),
  );
  const [requests, commands] = [redis.gateway.counts.requests, await commandsOf(redis)];
  await Promise.all([host === "worker" ? jobs.start() : jobs.drain(), backlog.done.promise]);
  await jobs.close();
  return {
    "busy, %": backlog.busyPercent,
    "requests a job": (redis.gateway.counts.requests - requests) / backlog.times.length,
    "commands a job": ((await commandsOf(redis)) - commands) / backlog.times.length,
  };
}

async function withBullMq(port: number): Promise<Figures> {
  const backlog = new Backlog(GLOBAL);
  const [name, connection] = [crypto.randomUUID(), { host: "127.0.0.1", port }];
  const producer = new Queue<number>(name, { connection });
  await producer.setGlobalConcurrency(GLOBAL.allowed);
  await producer.addBulk(backlog.times.map((data) => ({ name, data })));
  const worker = new Worker<number>(name, (job) => backlog.run(job.data), { connection, concurrency: SLOTS });
  await backlog.done.promise;
  await Promise.all([worker.close(), producer.close()]);
  return { "busy, %": backlog.busyPercent };
}

/** Returns the milliseconds of a row of empty jobs, each of which waits for the last. */
async function chainMs(broker: () => Broker, isOrdered: boolean, hasSlowJob: boolean): Promise<number> {
  const [done, slow] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const links = queue<number>(crypto.randomUUID());
  const work = links.handle(
    async (job) => {
      if (job.body < 0) slow.resolve();
      if (job.body < 0) await done.promise;
      else if (job.body === CHAIN - 1) done.resolve();
      else if (!isOrdered) await job.enqueue(links, job.body + 1);
    },
    { concurrency: SLOTS, ...(isOrdered && { limits: { perKey: { ordered: true } } }) },
  );
  const jobs = createJobs({ broker, queues: [work], log: () => {} });
  await jobs.start();
  if (hasSlowJob) await Promise.all([jobs.enqueue(work, -1, { key: "slow" }), slow.promise]);
  const startedAt = performance.now();
  await jobs.enqueueMany(
    work,
    Array.from({ length: isOrdered ? CHAIN : 1 }, (_, body) => ({ body, key: "quick" })),
  );
  await done.promise;
  const ms = performance.now() - startedAt;
  await jobs.close();
  return ms;
}

/** Returns how late a new worker starts a retry that the old one decided while it stopped. */
async function lateMs(broker: () => Broker): Promise<number> {
  const [held, stopping] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const restarted = Promise.withResolvers<number>();
  const work = queue(crypto.randomUUID()).handle(async (job) => {
    if (job.attempt > 1) return restarted.resolve(performance.now());
    held.resolve();
    await stopping.promise;
    job.retry({ delay: RETRY_MS });
  });
  // With the same function as its broker, the next app would replace the old one, as after a hot reload.
  const newApp = (): ReturnType<typeof createJobs> =>
    createJobs({ broker: () => broker(), queues: [work], log: () => {} });
  const [old, next] = [newApp(), newApp()];
  await Promise.all([old.start(), old.enqueue(work, 0), held.promise]);
  await next.start();
  await Bun.sleep(UNTIL_IDLE_MS);
  const closed = old.close();
  const dueAt = performance.now() + RETRY_MS;
  stopping.resolve();
  const startedAt = await restarted.promise;
  await Promise.all([closed, next.close()]);
  return startedAt - dueAt;
}

const [httpPort = 0, tcpPort = 0] = [redis.gateway.url, redis.server.url].map((url) =>
  Number(new URL(url).port),
);
const [farHttp, farTcp] = [await startLink(httpPort, AWAY_MS / 2), await startLink(tcpPort, AWAY_MS / 2)];
const contenders: (readonly [column: string, row: string, measure: () => Promise<Figures>])[] = [
  ...Object.entries(CASES).flatMap(([row, limited]) => [
    ["worker", row, () => withEddy(limited, "worker", redis.gateway.url)] as const,
    ["worker, away", row, () => withEddy(limited, "worker", `http://127.0.0.1:${farHttp.port}`)] as const,
    ["drain", row, () => withEddy(limited, "drain", redis.gateway.url)] as const,
  ]),
  ["BullMQ", "running: 4", () => withBullMq(tcpPort)],
  ["BullMQ, away", "running: 4", () => withBullMq(farTcp.port)],
];
const results = await alternate(
  rounds,
  contenders.map(([, , measure]) => measure),
);
printColumns(
  contenders.map(([column, row], at) => {
    const all = results[at] as Figures[];
    const names = Object.keys(all[0] as Figures);
    return [
      column,
      Object.fromEntries(
        names.map((name) => [`${row}: ${name}`, median(all.map((one) => one[name] as number))]),
      ),
    ];
  }),
);
await Promise.all([farHttp.stop(), farTcp.stop(), redis.stop()]);

const ratios: [string, Figures][] = [];
for (const name of ["sqlite", "redis", "postgres", "nats"]) {
  const store = await (STORES[name] as (typeof STORES)[string])();
  for (const isOrdered of [true, false]) {
    const runs = [true, false].map(
      (hasSlowJob) => () => chainMs(() => store.connect(), isOrdered, hasSlowJob),
    );
    const [beside = 0, alone = 1] = (await alternate(rounds, runs)).map(median);
    ratios.push([
      name,
      { [`${isOrdered ? "an ordered key" : "follow-ups"}: time beside a slow job / alone`]: beside / alone },
    ]);
  }
  const [late = []] = await alternate(rounds, [() => lateMs(() => store.connect())]);
  ratios.push([name, { "a retry after a rolling deploy: ms late": median(late) }]);
  await store.stop();
}
printColumns(ratios);
