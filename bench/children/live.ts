/**
 * Measures one case of live traffic with one queue. Reports a rate per second, or a time in milliseconds.
 *
 * @module
 */
import { params, tell } from "../support/contender.ts";
import { median } from "../support/figures.ts";
import { nextTurn } from "../support/here.ts";
import { serverCpuMs } from "../support/server_cpu.ts";
import { type App, type AppOptions, LONG_JOB, type Work } from "./live/app.ts";

export interface LiveParams {
  /** A file in `live/`. */
  readonly contender: "eddy" | "bullmq" | "graphile_worker" | "dbos";
  readonly url: string;
  readonly work: Work;
  readonly sleeps: number;
  /** The clock stops when all jobs are stored, when all are done, or with each job's result. */
  readonly until: "stored" | "done" | "result";
  /** Each caller awaits one call after the other. */
  readonly callers: number;
  /** True if each call comes from a callback of its own, as in a web server. */
  readonly isScattered?: boolean;
  /** True if another job runs all the time. */
  readonly hasLongJob?: boolean;
  readonly calls: number;
  /** If set, the figure is the CPU time of this process for each call. */
  readonly serverPid?: number;
}

const { contender, url, work, sleeps, until, callers, isScattered, hasLongJob, calls, serverPid } =
  params<LiveParams>();

// The bench would take a log line on standard output for the result.
console.log = console.error;

let left = 0;
let allDone = Promise.withResolvers<void>();
function onDone(): void {
  left -= 1;
  if (left === 0) allDone.resolve();
}

const { start } = (await import(`./live/${contender}.ts`)) as { start(options: AppOptions): Promise<App> };
const app = await start({ url, work, sleeps, onDone: until === "stored" ? undefined : onDone });

async function rate(count: number): Promise<number> {
  left = count;
  allDone = Promise.withResolvers();
  let next = 0;
  const from = performance.now();
  const call = async (): Promise<void> => {
    while (next < count) {
      await app.enqueue(next++);
      if (isScattered) await nextTurn();
    }
  };
  await Promise.all(Array.from({ length: callers }, call));
  if (until === "done") await allDone.promise;
  return (count * 1000) / (performance.now() - from);
}

async function medianMs(count: number): Promise<number> {
  const times: number[] = [];
  for (let n = 0; n < count; n += 1) {
    const from = performance.now();
    const result = await app.result?.(n);
    times.push(performance.now() - from);
    if (result !== n) throw new Error(`Job ${n} returned ${String(result)}`);
  }
  return median(times);
}

if (hasLongJob) await app.enqueue(LONG_JOB);
const measure = until === "result" ? medianMs : rate;
await measure(Math.ceil(calls / 2));
if (serverPid === undefined) tell({ value: await measure(calls) });
else tell({ value: (await serverCpuMs(serverPid, () => measure(calls))) / calls });
