/**
 * Measures a worker's HTTP API as a dashboard uses it, beside 50 queues with 100,000 dead letters. Exits with
 * 1 if a response takes too long, or if the dashboard slows the worker down.
 *
 * `bun bench/programs/dashboard_load.ts [--on sqlite,redis] [--rounds 200] [--pairs 6] [--dashboards 1]`
 *
 * 1. While 200 jobs per second run, each request is sent `--rounds` times.
 * 2. The worker runs jobs that do nothing, as fast as it can: in turn without and with a dashboard, which
 *    asks every 2 seconds. Each of the `--pairs` has both. With 0 this part is left out.
 *    On a busy machine, many `--dashboards` show a loss that one alone hides in the noise.
 *
 * The worker runs in a process of its own, as does the gateway of Redis.
 *
 * @module
 */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { job, put, settle, take } from "../../adapters/conformance/steps.ts";
import { bunPlatform, chooseBroker, openBroker } from "../../runtimes/bun/mod.ts";
import type { BrokerQueue } from "../../src/broker.ts";
import { createApp } from "../../src/http/mod.ts";
import { type Broker, defineWorker, Producer, queue, startWorker } from "../../src/mod.ts";
import { startRedis } from "../../tests/support/redis_server.ts";
import { RunningCommand } from "../../tests/surfaces/cli/process.ts";

const QUEUES = Array.from({ length: 50 }, (_, i) => queue<number>(`queue-${i + 1}`));
/** It gets half of the dead letters, and the jobs that do nothing. */
const [LARGE, ...OTHERS] = QUEUES as [(typeof QUEUES)[0], ...typeof QUEUES];
const DEAD_IN_LARGE = 51_000;
const DEAD_IN_OTHERS = 1_000;
const JOBS_PER_SECOND = 200;

const MAX_MS = 100;
const MAX_DROP = 0.05;
/** How often a dashboard asks, in milliseconds. */
const ASKS_EVERY_MS = 2_000;
/** The time in which throughput is measured, in milliseconds. A dashboard asks twice in it. */
const WINDOW_MS = 2 * ASKS_EVERY_MS;

const ASKED_BY_DASHBOARD = ["/v1/queues", "/v1/history?minutes=60"];
const DEAD = `/v1/queues/${LARGE.name}/dead`;

/** The milliseconds of processor time that the worker's process used during a request. */
const CPU_HEADER = "eddy-cpu-ms";

const platform = bunPlatform();

/** The worker's work so far. */
interface Progress {
  readonly done: number;
  /** Milliseconds of the worker's clock. */
  readonly at: number;
  readonly cpuMs: number;
}

/** Runs the worker with its HTTP API, and prints the address. */
async function work(broker: Broker): Promise<void> {
  const definition = defineWorker({ queues: QUEUES.map((one) => one.handle(() => {})) });
  const worker = await startWorker(definition, { broker, platform });
  const app = createApp({ definition, broker, platform, worker, requireToken: false });
  const progress = (): Progress => {
    const { user, system } = process.cpuUsage();
    const done = worker.stats().reduce((sum, { acked }) => sum + acked, 0);
    return { done, at: performance.now(), cpuMs: (user + system) / 1_000 };
  };
  const cpuMs = () => progress().cpuMs;
  const server = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    async fetch(request) {
      if (request.url.endsWith("/progress")) return Response.json(progress());
      const before = cpuMs();
      const response = await app.fetch(request);
      response.headers.set(CPU_HEADER, String(cpuMs() - before));
      return response;
    },
  });
  console.log(`Listening at http://127.0.0.1:${server.port}`);
}

/** Makes dead letters by claiming jobs, as a worker would. */
async function addDead(broker: Broker, name: string, count: number): Promise<void> {
  const opened = broker.queue(name, { leaseMs: 60_000, requestTimeoutMs: 30_000, dedupeWindowMs: 0 });
  await opened.open();
  const AT_ONCE = 500;
  for (let made = 0; made < count; made += AT_ONCE) {
    const ids = Array.from({ length: AT_ONCE }, (_, i) => `${name}:${made + i}`);
    await put(opened, ...ids);
    const error = `Error: The mail service returned 503 for message ${made}`;
    for (let left = AT_ONCE; left > 0; ) {
      const deliveries = await take(opened, Math.min(left, opened.limits.maxBatch));
      await settle(opened, deliveries, { kind: "dead", error });
      left -= deliveries.length;
    }
  }
}

/** Enqueues jobs into all queues in turn, until it is stopped. */
function feed(producer: Producer): () => Promise<void> {
  let isOver = false;
  const feeding = (async () => {
    const startedAt = performance.now();
    for (let sent = 0; !isOver; sent += 1) {
      await Bun.sleep(Math.max(0, startedAt + (sent * 1_000) / JOBS_PER_SECOND - performance.now()));
      await producer.enqueue(QUEUES[sent % QUEUES.length]!, sent);
    }
  })();
  return async () => {
    isOver = true;
    await feeding;
  };
}

/** Returns the value that this share of the values does not exceed. */
function quantile(values: readonly number[], share: number): number {
  return values.toSorted((a, b) => a - b)[Math.ceil(values.length * share) - 1]!;
}

/** A request that shows how busy the machine is. It has no limit. */
const NOTHING = "nothing, to compare";

/** The measured requests. They take turns, so that a disturbance of the machine affects all of them. */
const REQUESTS: Readonly<Record<string, string>> = {
  [NOTHING]: "/progress",
  queues: "/v1/queues",
  "dead letters": `${DEAD}?limit=50`,
  "newest dead letters": `${DEAD}?limit=50&newest=true`,
  "search, found at once": `${DEAD}?limit=50&newest=true&search=503`,
  "search, found nowhere": `${DEAD}?limit=50&newest=true&search=absent`,
  "one dead letter": `/v1/queues/${LARGE.name}/jobs/${LARGE.name}:${DEAD_IN_LARGE / 2}`,
  history: "/v1/history?minutes=60",
};

async function measureRequests(url: string, rounds: number): Promise<boolean> {
  const measured = Object.entries(REQUESTS).map(([name, path]) => ({
    name,
    path,
    isThere: true,
    times: [] as number[],
    cpuTimes: [] as number[],
  }));
  for (let round = 0; round < rounds; round += 1) {
    for (const one of measured.filter(({ isThere }) => isThere)) {
      const startedAt = performance.now();
      const response = await fetch(url + one.path);
      await response.arrayBuffer();
      one.times.push(performance.now() - startedAt);
      one.cpuTimes.push(Number(response.headers.get(CPU_HEADER)));
      one.isThere = response.ok;
      // Without a pause, the measured requests would be the load.
      await Bun.sleep(10);
    }
  }
  let passed = true;
  for (const { name, isThere, times, cpuTimes } of measured) {
    const late = quantile(times, 0.99);
    const texts = [quantile(times, 0.5), late, quantile(cpuTimes, 0.5)].map((ms) => `${ms.toFixed(1)} ms`);
    if (!isThere) {
      console.log(`     ${name}: the API does not have this`);
      continue;
    }
    const isLate = name !== NOTHING && late > MAX_MS;
    passed &&= !isLate;
    const verdict = name === NOTHING ? "    " : isLate ? "FAIL" : "PASS";
    console.log(`${verdict} ${name}: median ${texts[0]}, p99 ${texts[1]}, processor ${texts[2]}`);
  }
  const cpuMs = measured
    .filter(({ path, isThere }) => isThere && ASKED_BY_DASHBOARD.includes(path))
    .reduce((sum, { cpuTimes }) => sum + quantile(cpuTimes, 0.5), 0);
  console.log(`     a dashboard uses ${((100 * cpuMs) / ASKS_EVERY_MS).toFixed(2)} % of a processor`);
  return passed;
}

interface Speed {
  readonly perSecond: number;
  readonly cpuMsPerJob: number;
}

/** Measures the worker's speed, while some dashboards ask at even intervals. */
async function speedOf(url: string, dashboards: number): Promise<Speed> {
  const progress = async () => (await (await fetch(`${url}/progress`)).json()) as Progress;
  const before = await progress();
  const rounds = (dashboards * WINDOW_MS) / ASKS_EVERY_MS;
  const asking = Array.from({ length: rounds }, async (_, round) => {
    await Bun.sleep(((round + 0.5) * WINDOW_MS) / rounds);
    await Promise.all(ASKED_BY_DASHBOARD.map(async (path) => (await fetch(url + path)).arrayBuffer()));
  });
  await Promise.all([...asking, Bun.sleep(WINDOW_MS)]);
  const after = await progress();
  const done = after.done - before.done;
  return {
    perSecond: (done * 1_000) / (after.at - before.at),
    cpuMsPerJob: (after.cpuMs - before.cpuMs) / done,
  };
}

/** Enqueues jobs until so many are ready. The worker starts none of them meanwhile. */
async function fill(opened: BrokerQueue, count: number): Promise<void> {
  await opened.pause!();
  for (let { ready } = await opened.sizes!(); ready < count; ready += 1_000) {
    await put(opened, ...Array.from({ length: 1_000 }, () => job(platform.randomId(), { body: "0" })));
  }
  await opened.resume!();
}

async function measureThroughput(
  broker: Broker,
  url: string,
  { pairs, dashboards }: Options,
): Promise<boolean> {
  const opened = broker.queue(LARGE.name, { leaseMs: 60_000, requestTimeoutMs: 60_000, dedupeWindowMs: 0 });
  await opened.open();
  const ratios: number[] = [];
  const cpuRatios: number[] = [];
  // The first pair only warms up, and shows how many jobs the others need.
  let fastest = 20_000;
  for (let pair = 0; pair <= pairs; pair += 1) {
    await fill(opened, (1.3 * fastest * 2 * WINDOW_MS) / 1_000);
    const isAskedFirst = pair % 2 === 0;
    const first = await speedOf(url, isAskedFirst ? dashboards : 0);
    const second = await speedOf(url, isAskedFirst ? 0 : dashboards);
    if ((await opened.sizes!()).ready === 0) throw new Error("The worker ran out of jobs");
    const [asked, alone] = isAskedFirst ? [first, second] : [second, first];
    fastest = Math.max(pair === 0 ? 0 : fastest, asked.perSecond, alone.perSecond);
    if (pair === 0) continue;
    ratios.push(asked.perSecond / alone.perSecond);
    cpuRatios.push(asked.cpuMsPerJob / alone.cpuMsPerJob);
    const speeds = `${alone.perSecond.toFixed(0)} jobs/s without a dashboard, ${asked.perSecond.toFixed(0)} with ${dashboards}`;
    console.log(`     ${speeds}: ${ratios.at(-1)!.toFixed(3)}`);
  }
  const ratio = quantile(ratios, 0.5);
  const passed = 1 - ratio < MAX_DROP * dashboards;
  const cpu = `${quantile(cpuRatios, 0.5).toFixed(3)} of the processor time per job`;
  console.log(`${passed ? "PASS" : "FAIL"} throughput: ${ratio.toFixed(3)} with ${dashboards}, and ${cpu}`);
  return passed;
}

interface Options {
  readonly rounds: number;
  readonly pairs: number;
  readonly dashboards: number;
}

/** Starts a broker, fills it, and measures. */
async function run(kind: string, options: Options): Promise<boolean> {
  const folder = await mkdtemp(join(tmpdir(), "eddy-dashboard-"));
  await using stack = new AsyncDisposableStack();
  stack.defer(() => rm(folder, { recursive: true }));
  const env: Record<string, string> = { EDDY_BROKER: `sqlite:${join(folder, "jobs.db")}` };
  if (kind === "redis") {
    const redis = stack.adopt(await startRedis(), (server) => server.stop());
    env.EDDY_BROKER_TOKEN = "test-token";
    const main = resolve(import.meta.dir, "../../tools/gateway/main.ts");
    const gateway = stack.use(
      new RunningCommand([process.execPath, main, "--port", "0", "--redis", redis.url], {
        env: { EDDY_REDIS_HTTP_TOKEN: env.EDDY_BROKER_TOKEN },
      }),
    );
    env.EDDY_BROKER = (await gateway.outputs(/http:\S+/))[0];
  }
  const broker = await openBroker(chooseBroker(undefined, env), platform, () => {});
  stack.defer(() => broker.close());
  for (const { name } of OTHERS) await addDead(broker, name, DEAD_IN_OTHERS);
  await addDead(broker, LARGE.name, DEAD_IN_LARGE);

  const worker = stack.use(new RunningCommand([process.execPath, import.meta.path, "worker"], { env }));
  const [url] = await worker.outputs(/http:\S+/);
  const stop = feed(new Producer({ broker, platform }));
  const isQuick = await measureRequests(url, options.rounds);
  await stop();
  return (options.pairs === 0 || (await measureThroughput(broker, url, options))) && isQuick;
}

const { values, positionals } = parseArgs({
  options: {
    on: { type: "string", default: "sqlite,redis" },
    rounds: { type: "string", default: "200" },
    pairs: { type: "string", default: "6" },
    dashboards: { type: "string", default: "1" },
  },
  allowPositionals: true,
});
if (positionals[0] === "worker") {
  // It must not outlive its parent.
  process.stdin.on("end", () => process.exit(9)).resume();
  await work(await openBroker(chooseBroker(undefined, process.env), platform, () => {}));
} else {
  const [rounds, pairs, dashboards] = [values.rounds, values.pairs, values.dashboards].map(Number);
  const options = { rounds: rounds!, pairs: pairs!, dashboards: dashboards! };
  let passed = true;
  for (const kind of values.on.split(",")) {
    console.log(`\n${kind}`);
    passed = (await run(kind, options)) && passed;
  }
  process.exit(passed ? 0 : 1);
}
