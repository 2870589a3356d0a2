/**
 * Measures both templates for Workers in workerd, with the free plan's rules: `bun bench/programs/edge.ts`.
 *
 * @module
 */
import { startTemplate } from "../../tests/hosts/workers/free_plan.ts";
import { startRedisOverHttp } from "../../tests/support/gateway.ts";

const LONG_JOB_MS = 15_000;
const SAMPLES = 30;

/** Returns the sorted times from sending an enqueue until the job's request arrives, in milliseconds. */
async function startTimes(firstJobMs: number): Promise<number[]> {
  let called = Promise.withResolvers<void>();
  const onCall = async (): Promise<void> => {
    called.resolve();
    if (app.calls.length === 1) await Bun.sleep(firstJobMs);
  };
  await using app = await startTemplate({ options: { concurrency: 2 }, onCall });
  const times: number[] = [];
  for (let sample = 0; sample <= SAMPLES; sample++) {
    called = Promise.withResolvers();
    const sentAt = performance.now();
    await Promise.all([app.enqueue([{ calls: 1 }]), called.promise]);
    if (sample > 0) times.push(performance.now() - sentAt);
    await Bun.sleep(300);
  }
  await app.finish();
  return times.sort((a, b) => a - b);
}

const alone = await startTimes(0);
const beside = await startTimes(LONG_JOB_MS);
const median = (times: number[]): number => times[SAMPLES / 2] as number;
console.log(
  `object, beside a job of 15 s: a job starts after ${median(beside).toFixed(1)} ms, at most ${Math.max(...beside).toFixed(1)}; ` +
    `${(median(beside) / median(alone)).toFixed(2)} times as long as in an idle object`,
);

const redis = await startRedisOverHttp();
try {
  for (const queues of [1, 30]) {
    await redis.server.command("FLUSHALL");
    await using app = await startTemplate({ redis: redis.gateway, queues });
    const jobs = Array.from({ length: 500 }, (_, index) => ({ calls: 1 + (index % 3) }));
    for (let index = 0; index < queues; index++) await app.enqueue(jobs, `q${index}`);
    const runs = 20;
    let served = 0;
    for (let run = 0; run < runs; run++) {
      const before = app.calls.length;
      await app.work();
      served += new Set(app.calls.slice(before).map((path) => path.split("/")[1])).size;
    }
    const calls = new Set(app.calls).size;
    console.log(
      `cron on Redis, busy queues: ${queues}; a run serves ${served / runs} and makes ${calls / runs} calls; ` +
        `${app.calls.length - calls} of ${calls} calls were repeated`,
    );
  }
} finally {
  await redis.stop();
}
