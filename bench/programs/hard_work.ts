/**
 * Work that is hard on a worker or a producer. Prints the figures of each case. Exits with 1 when one fails.
 *
 * `bun bench/programs/hard_work.ts CASE… [--on BROKER,…]`
 *
 * - `computing`: 20 jobs compute for 0.8 s each, 10 at a time, under a lease of 5 s.
 * - `computing-long`: 60 jobs compute for 2 s each, 20 at a time, with default options.
 * - `large`: 2,000 jobs of 1 MB, 64 at a time.
 * - `enqueues`: one producer enqueues a million jobs, ten in each request.
 *
 * The worker or producer runs in a process of its own, whose memory is measured. All jobs wait in the queue
 * before a worker starts.
 *
 * @module
 */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { MemoryBroker } from "../../adapters/memory.ts";
import { bunPlatform, chooseBroker, openBroker } from "../../runtimes/bun/mod.ts";
import {
  type Broker,
  defineWorker,
  type HandlerOptions,
  Producer,
  queue,
  startWorker,
} from "../../src/mod.ts";
import { startRedisOverHttp } from "../../tests/support/gateway.ts";
import { startNats } from "../../tests/support/nats_server.ts";

interface Work {
  readonly jobs: number;
  readonly bodyBytes: number;
  readonly computeMs: number;
  readonly options: HandlerOptions;
}

const WORK: Readonly<Record<string, Work>> = {
  computing: { jobs: 20, bodyBytes: 10, computeMs: 800, options: { concurrency: 10, leaseMs: 5_000 } },
  "computing-long": { jobs: 60, bodyBytes: 10, computeMs: 2_000, options: { concurrency: 20 } },
  large: { jobs: 2_000, bodyBytes: 1_000_000, computeMs: 0, options: { concurrency: 64 } },
};
const ENQUEUES = 1_000_000;
const BROKERS = ["memory", "sqlite", "redis", "nats"];

const MAX_WORKER_MB = 500;
const MAX_GROWTH_MB = 50;

/** The most jobs that wait at a time in a memory broker, which keeps them in the worker's process. */
const MAX_IN_MEMORY = 100;
/** The time limit of a worker, in milliseconds. The longest case should take two minutes. */
const PATIENCE_MS = 200_000;

const platform = bunPlatform();
const jobs = queue<string>("limits", { codec: "text" });

/** The task of a child. */
interface Task {
  readonly name: string;
  /** The broker as on the command line, or `memory` for one in the child. */
  readonly broker: string;
}

interface Result {
  readonly text: string;
  readonly passed: boolean;
}

function megabytes(bytes: number): string {
  return `${Math.round(bytes / 1_000_000)} MB`;
}

function compute(ms: number): void {
  for (const until = performance.now() + ms; performance.now() < until; );
}

async function connect(broker: string): Promise<Broker> {
  if (broker === "memory") {
    return new MemoryBroker({ now: () => platform.now(), wallNow: () => platform.wallNow() });
  }
  return await openBroker(chooseBroker(broker, process.env), platform, () => {});
}

async function openQueue(broker: Broker) {
  const opened = broker.queue(jobs.name, {
    leaseMs: 30_000,
    requestTimeoutMs: 10_000,
    dedupeWindowMs: 600_000,
  });
  await opened.open();
  return opened;
}

/** Enqueues a case's jobs. Pauses while `mostWaiting` of them are in the queue. */
async function feed(
  broker: Broker,
  { jobs: count, bodyBytes }: Work,
  mostWaiting = Number.POSITIVE_INFINITY,
): Promise<void> {
  const producer = new Producer({ broker, platform, requestTimeoutMs: 30_000 });
  const opened = await openQueue(broker);
  const body = "x".repeat(bodyBytes);
  for (let sent = 0; sent < count; sent += 10) {
    while (((await opened.sizes?.())?.ready ?? 0) > mostWaiting) await Bun.sleep(10);
    await producer.enqueueMany(
      jobs,
      Array.from({ length: Math.min(10, count - sent) }, () => ({ body })),
    );
  }
}

async function work({ name, broker: spec }: Task): Promise<Result> {
  const task = WORK[name] as Work;
  const broker = await connect(spec);
  const done = Promise.withResolvers<void>();
  const counts = { runs: 0, acked: 0, dead: 0, failed: 0 };
  const startedAt = performance.now();
  const handler = jobs.handle(async () => {
    counts.runs += 1;
    compute(task.computeMs);
  }, task.options);
  await startWorker(defineWorker({ queues: [handler] }), {
    broker,
    platform,
    on: (event) => {
      if (event.type === "brokerError") counts.failed += 1;
      if (event.type !== "settled") return;
      if (event.verdict === "ack") counts.acked += 1;
      if (event.verdict === "dead") counts.dead += 1;
      if (counts.acked + counts.dead === task.jobs) done.resolve();
    },
  });
  setTimeout(done.resolve, PATIENCE_MS);
  if (spec === "memory") await feed(broker, task, MAX_IN_MEMORY);
  await done.promise;
  const seconds = ((performance.now() - startedAt) / 1_000).toFixed(1);
  const peakBytes = process.resourceUsage().maxRSS * 1_024;
  return {
    text:
      `${counts.acked} of ${task.jobs} jobs done, ${counts.dead} dead, ${counts.runs} runs in ${seconds} s; ` +
      `${counts.failed} requests failed; peak memory ${megabytes(peakBytes)}`,
    passed: counts.acked === task.jobs && counts.runs === task.jobs && peakBytes < MAX_WORKER_MB * 1_000_000,
  };
}

async function enqueue({ broker: spec }: Task): Promise<Result> {
  const broker = await connect(spec);
  const producer = new Producer({ broker, platform });
  const opened = await openQueue(broker);
  const memory = () => {
    Bun.gc(true);
    return process.memoryUsage().rss;
  };
  const AT_ONCE = 100;
  const ten = Array.from({ length: 10 }, () => ({ body: "x" }));
  let before = 0;
  const startedAt = performance.now();
  for (let sent = 0; sent < ENQUEUES; sent += AT_ONCE) {
    // Jobs are cleared now and then, because a memory broker keeps them in this process.
    if (sent % 10_000 === 0) await opened.clear?.(["ready"]);
    if (sent === ENQUEUES / 20) before = memory();
    await Promise.all(Array.from({ length: AT_ONCE / 10 }, () => producer.enqueueMany(jobs, ten)));
  }
  const seconds = (performance.now() - startedAt) / 1_000;
  const after = memory();
  await broker.close();
  return {
    text:
      `${ENQUEUES} jobs enqueued in ${seconds.toFixed(1)} s; memory grew by ${megabytes(after - before)} ` +
      `from ${megabytes(before)}`,
    passed: after - before < MAX_GROWTH_MB * 1_000_000,
  };
}

/** Starts the broker, fills it, and runs a case in a child process. */
async function run(name: string, kind: string): Promise<Result> {
  const folder = await mkdtemp(join(tmpdir(), "eddy-limits-"));
  const redis = kind === "redis" ? await startRedisOverHttp() : undefined;
  const nats = kind === "nats" ? await startNats() : undefined;
  const spec =
    redis?.gateway.url ?? nats?.url ?? (kind === "sqlite" ? `sqlite:${join(folder, "jobs.db")}` : kind);
  if (redis !== undefined) process.env.EDDY_BROKER_TOKEN = redis.gateway.token;
  try {
    const toFeed = WORK[name];
    if (toFeed !== undefined && kind !== "memory") {
      const broker = await connect(spec);
      await feed(broker, toFeed);
      await broker.close();
    }
    const task: Task = { name, broker: spec };
    const child = Bun.spawn([process.execPath, import.meta.path], {
      env: { ...process.env, EDDY_LIMITS: JSON.stringify(task) },
      stdio: ["pipe", "pipe", "inherit"],
    });
    return JSON.parse(await new Response(child.stdout).text()) as Result;
  } finally {
    await redis?.stop();
    await nats?.stop();
    await rm(folder, { recursive: true });
  }
}

if (process.env.EDDY_LIMITS !== undefined) {
  const task = JSON.parse(process.env.EDDY_LIMITS) as Task;
  // It must not outlive its parent.
  process.stdin.on("end", () => process.exit(9)).resume();
  const result = await (task.name in WORK ? work(task) : enqueue(task));
  console.log(JSON.stringify(result));
  process.exit(0);
}

const { values, positionals } = parseArgs({ options: { on: { type: "string" } }, allowPositionals: true });
const names = [...Object.keys(WORK), "enqueues"];
const kinds = values.on?.split(",") ?? BROKERS;
const unknown = [
  ...positionals.filter((one) => !names.includes(one)),
  ...kinds.filter((one) => !BROKERS.includes(one)),
];
if (positionals.length === 0 || unknown.length > 0) {
  console.error(`Give one or more of ${names.join(", ")}, and --on with some of ${BROKERS.join(",")}`);
  process.exit(2);
}
let passed = true;
for (const name of positionals) {
  for (const kind of kinds) {
    const result = await run(name, kind);
    console.log(`${result.passed ? "PASS" : "FAIL"} ${name} on ${kind}: ${result.text}`);
    passed &&= result.passed;
  }
}
process.exit(passed ? 0 : 1);
