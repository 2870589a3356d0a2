/**
 * Drains the queues of `worker.ts` every minute on Bun, for up to 50 seconds. Runs never overlap, because Bun
 * schedules the next one when a run has ended.
 *
 * ```sh
 * node_modules/.bin/bun tests/upgrades/older/bun_cron.ts
 * ```
 *
 * @module
 */
import process from "node:process";
import { bunPlatform, chooseBroker, openBroker } from "../../../runtimes/bun/mod.ts";
import { type DrainReport, drain } from "../../../src/mod.ts";
import worker from "./worker.ts";

const SCHEDULE = "* * * * *";
const BUDGET = { maxMs: 50_000 };

const platform = bunPlatform();

/** Runs one drain. A signal ends it early: running jobs finish, and the others are released. */
export async function tick(signal?: AbortSignal): Promise<DrainReport> {
  const broker = await openBroker(chooseBroker(undefined, process.env), platform);
  try {
    return await drain(worker, { broker, platform, signal, budget: BUDGET });
  } finally {
    await broker.close();
  }
}

if (import.meta.main) {
  const stopping = new AbortController();
  const job = Bun.cron(SCHEDULE, async () => {
    try {
      console.log(JSON.stringify(await tick(stopping.signal)));
    } catch (error) {
      // The next run tries again.
      console.error(String(error));
    }
  });
  platform.onStop(() => {
    job.stop();
    stopping.abort();
  });
  console.log(`The next drain is at ${Bun.cron.parse(job.cron)?.toISOString()}`);
}
