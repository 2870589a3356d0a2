/** Runs four conversions, of which one kills the process. Prints their states once all have ended. */
import { appendFileSync } from "node:fs";
import process from "node:process";
import { setTimeout } from "node:timers/promises";
import { createJobs } from "../../../runtimes/app/mod.ts";
import { queue } from "../../../src/mod.ts";

const [folder, mode, maxAttempts, backoffMs, hours] = process.argv.slice(2);
// Each start is an hour later, so the leases of the last one have expired.
const { now } = Date;
Date.now = () => now() + Number(hours) * 3_600_000;
const ids = ["a", "killer", "b", "c"];
const files = queue<null>("files").workflow(
  async (run) => {
    await run.step("convert", async () => {
      appendFileSync(`${folder}/starts`, `${run.id}\n`);
      await setTimeout(run.id === "killer" ? 30 : 150);
      if (run.id === "killer") process.kill(process.pid, "SIGKILL");
    });
    await run.step("store", () => {}, { maxAttempts: 16 });
  },
  { maxAttempts: Number(maxAttempts), backoff: () => Number(backoffMs), lease: 600_000 },
);
const jobs = createJobs({ queues: [files], broker: `sqlite:${folder}/jobs.sqlite`, log: () => {} });
for (const id of ids) if (hours === "0") await jobs.enqueue(files, null, { id });
if (mode === "start") await jobs.start();
let states: unknown[];
do {
  await Promise.all([setTimeout(10), mode === "drain" && jobs.drain()]);
  states = await Promise.all(ids.map(async (id) => (await jobs.find(files, id))?.run?.status));
} while (states.some((state) => state !== "done" && state !== "failed"));
await jobs.close();
console.log(states.join());
