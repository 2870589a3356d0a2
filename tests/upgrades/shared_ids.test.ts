// needs: postgres, history
/** A cancel ends all jobs of an id, although the broker's own code is still that of 0.10.0. */
import { afterAll, expect, test } from "bun:test";
import { copyFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import postgres from "postgres";
import { PostgresBroker } from "../../adapters/postgres/mod.ts";
import { createJobs } from "../../runtimes/app/mod.ts";
import { outcomeOf, work } from "../brokers/shared_ids/cell.ts";
import { startPostgres } from "../support/postgres_server.ts";
import { Workerd } from "../support/workerd.ts";
import { ROOT, unpack } from "./stored/releases.ts";

const release = unpack("db390414");
afterAll(() => release[Symbol.dispose]());

const CELLS = [
  { older: "running", newer: "delayed", expected: "held: nothing" },
  { older: "running", newer: "running", expected: "held: nothing" },
  { older: "retrying", newer: "delayed", expected: "delayed: nothing" },
  { older: "retrying", newer: "ready", expected: "ready: nothing" },
  { older: "failed", newer: "delayed", expected: "delayed: older failed" },
].map((cell) => ({ ...cell, call: "cancel" }));
const EXPECTED = CELLS.map(({ expected }) => expected);

test("on a Postgres schema that the app may not migrate", async () => {
  const server = await startPostgres();
  const old = await import(join(release.root, "adapters/postgres/mod.ts"));
  const owner = server.client();
  const settings = { leaseMs: 60_000, requestTimeoutMs: 60_000, dedupeWindowMs: 0 };
  await new old.PostgresBroker({ client: owner }).queue("work", settings).open();
  await owner.unsafe(`create role app login; grant usage on schema eddy to app;
    grant usage on all sequences in schema eddy to app;
    grant select, insert, update, delete on all tables in schema eddy to app`);
  const broker = () =>
    new PostgresBroker({ client: postgres(server.url, { user: "app" }), endsClient: true });
  const jobs = createJobs({ queues: [work], broker, log() {} });
  try {
    await jobs.start();
    expect(await Promise.all(CELLS.map((cell) => outcomeOf(jobs, cell)))).toEqual(EXPECTED);
    expect([...(await owner`select n from eddy.version`)]).toEqual([{ n: 9 }]);
  } finally {
    await Promise.all([jobs.close(), owner.end()]);
    await server.stop();
  }
});

test("in a Durable Object that is not deployed yet", async () => {
  // Only a build writes the dashboard's files.
  const assets = "src/http/dashboard/assets.ts";
  copyFileSync(join(ROOT, assets), join(release.root, assets));
  const entry = join(release.root, "entry.ts");
  writeFileSync(
    entry,
    `import * as released from "./runtimes/app/cloudflare.ts";
    import { createJobs, queue } from "${ROOT}/runtimes/app/cloudflare.ts";
    const handled = (define) => define("work").handle(({ signal }) => new Promise((end) => signal.addEventListener("abort", end)));
    export class EddyQueue extends released.createJobs({ queues: [handled(released.queue)] }).QueueObject {}
    const work = handled(queue);
    const jobs = createJobs({ queues: [work], plan: "paid" });
    export default {
      async fetch() {
        await jobs.enqueue(work, 1, { id: "a", unique: "latest" });
        while ((await jobs.find(work, "a")).state !== "held") await scheduler.wait(50);
        await jobs.enqueue(work, 2, { id: "a", unique: "latest", delay: "1h" });
        return Response.json([await jobs.cancel(work, "a"), (await jobs.find(work, "a")) ?? "nothing"]);
      },
    };`,
  );
  const workerd = await Workerd.start({ entry, objects: { EDDY_QUEUE: "EddyQueue" } });
  expect(await workerd.json("/").finally(() => workerd.stop())).toEqual(["held", "nothing"]);
});
