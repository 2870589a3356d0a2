/**
 * Runs the job `p` and its children on the memory broker, with a simulated clock.
 *
 * @module
 */
import { MemoryBroker } from "../../../../adapters/memory.ts";
import { SimulatedPlatform } from "../../../../runtimes/simulated.ts";
import {
  type EnqueueOptions,
  type HandlerOptions,
  type Job,
  queue,
  type WorkerOptions,
} from "../../../../src/mod.ts";
import { durationMs } from "../../../../src/util/duration.ts";
import { defineWorker, drain, Producer, startWorker } from "../../../support/parts.ts";

export const HOSTS = ["worker", "cron"] as const;
export const parents = queue("parents");
export const children = queue<number>("children").returns<number>();

interface Tools {
  /** Notes a value, and returns it. */
  see<T>(value: T): T;
  /** Work outside of steps. */
  io(ms: number): Promise<void>;
}

interface Setup extends HandlerOptions, Pick<WorkerOptions, "around"> {
  readonly child?: (job: Job<number>, tools: Tools) => number | Promise<number>;
  readonly job?: EnqueueOptions;
}

export async function flow(
  host: (typeof HOSTS)[number],
  handler: (job: Job, tools: Tools) => unknown,
  { child = (job) => job.body * 2, around, job: given, ...options }: Setup = {},
) {
  const platform = new SimulatedPlatform();
  const broker = new MemoryBroker({ now: () => platform.now(), wallNow: () => platform.wallNow() });
  const producer = new Producer({ broker, platform });
  const seen: unknown[] = [];
  const logs: string[] = [];
  /** The fields of the warnings among them. */
  const warnings: Record<string, unknown>[] = [];
  const tools: Tools = {
    see: (value) => seen[seen.push(value) - 1] as typeof value,
    io: (ms) => platform.sleep(ms),
  };
  const worker = defineWorker({
    queues: [
      parents.handle((job) => handler(job, tools), { maxAttempts: 1, keepDone: { forMs: 1e10 }, ...options }),
      children.handle((job) => child(job, tools), { maxAttempts: 1 }),
    ],
    log: (level, message, fields) => {
      logs.push(message);
      if (level === "warn") warnings.push(fields);
    },
    ...(around && { around }),
  });
  await producer.enqueue(parents, null, { id: "p", ...given });
  const find = () => producer.find(parents, "p");
  const work = async () => {
    // Like an invocation, each run loses its connection at its end.
    const deps = { broker: broker.connect(), platform };
    const running = host === "worker" ? await startWorker(worker, deps) : undefined;
    await Promise.all([
      platform.sleep(60_000),
      running ?? drain(worker, { ...deps, budget: { maxMs: 50_000 } }).then(() => deps.broker.close()),
    ]);
    await running?.stop();
  };
  /** Lets time pass without a worker, and then works for a minute. Returns the job. */
  const after = async (duration = "0s") => {
    await platform.run(platform.sleep(durationMs("pause", duration, "")), Infinity);
    await platform.run(work());
    return find();
  };
  const signal = (name: string, value?: unknown) => producer.signal(parents, "p", name, value);
  return { platform, broker, producer, worker, seen, logs, warnings, find, after, signal };
}
