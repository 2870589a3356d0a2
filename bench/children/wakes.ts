/**
 * Measures the CPU time of one run that waits for a child after each step. Each wait ends its delivery.
 *
 * @module
 */
import process from "node:process";
import { createJobs, queue } from "../../runtimes/app/mod.ts";
import { params, tell } from "../support/contender.ts";

export interface WakesParams {
  /** The object that the steps take the context from. */
  readonly reader: "step" | "run";
  readonly waits: number;
  readonly warmUp: number;
}

const WARM_UP_RUNS = 10;

const { reader, waits, warmUp } = params<WakesParams>();
let onEnd = (): void => {};

const children = queue("children").handle(() => {});
const loops = queue<number>("loops").workflow(async (run) => {
  for (let n = 0; n < run.body; n += 1) {
    await run.step("query", (step) => Object((reader === "step" ? step : run).context).query(n));
    await run.invoke("child", children, null);
  }
  await run.step("end", () => onEnd());
});
const jobs = createJobs({
  queues: [loops, children],
  broker: "memory:",
  context: () => ({ query: (n: number) => n, [Symbol.dispose]() {} }),
  log() {},
});

/** Returns the CPU time of a run, in milliseconds. */
async function measure(count: number): Promise<number> {
  const ended = new Promise<void>((resolve) => (onEnd = resolve));
  const before = process.cpuUsage();
  await jobs.enqueue(loops, count);
  await ended;
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1_000;
}

await jobs.start();
for (let run = 0; run < WARM_UP_RUNS; run += 1) await measure(warmUp);
const cpuMs = await measure(waits);
await jobs.close();
tell({ cpuMs });
