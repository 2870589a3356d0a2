// needs: postgres, redis, solo
/** What one job and one order cost on each store, so that no feature makes them dearer unseen. */
import { expect, test } from "bun:test";
import { Deployment } from "../../bench/cost/deployment.ts";
import type { Rows } from "../../bench/cost/metered_object.ts";
import { commandsOf } from "../../bench/support/redis_cost.ts";
import { createJobs, queue } from "../../runtimes/app/mod.ts";
import { startRedisOverHttp } from "../support/gateway.ts";
import { startPostgres } from "../support/postgres_server.ts";

type Counts = Record<string, number>;
type Broker = NonNullable<Parameters<typeof createJobs>[0]>["broker"];

/** A first round opens the queue, and a new minute of history or an hourly sweep adds to some others. */
const ROUNDS = 6;

/** Returns the least that each counter has grown in a round of the work. */
async function least(counters: () => Promise<Counts>, work: () => Promise<unknown>): Promise<Counts> {
  const counts: Counts = {};
  for (let round = 0; round < ROUNDS; round++) {
    const before = await counters();
    await work();
    for (const [name, value] of Object.entries(await counters()))
      counts[name] = Math.min(counts[name] ?? Infinity, value - before[name]!);
  }
  return counts;
}

async function inDrains(broker: Broker, counters: () => Promise<Counts>) {
  let ended = 0;
  const job = queue("job").handle(() => void ended++);
  const order = queue("order").workflow(async (run) => {
    await run.step("charge", () => 1);
    await run.step("ship", () => 2);
    await run.waitFor("arrived", { timeout: "3d" });
    await run.step("thank", () => ended++);
  });
  const costs: Record<string, Counts> = {};
  for (const one of [job, order]) {
    const jobs = createJobs({ broker, queues: [one], log() {} });
    costs[one === job ? "job" : "order"] = await least(counters, async () => {
      const { id } = await jobs.enqueue(one, null);
      await jobs.drain();
      if (one === job) return;
      await jobs.signal(order, id, "arrived", 1);
      await jobs.drain();
    }).finally(() => jobs.close());
  }
  expect(ended).toBe(2 * ROUNDS);
  return costs;
}

test("Redis over HTTP, in drains", async () => {
  await using stack = new AsyncDisposableStack();
  const redis = stack.adopt(await startRedisOverHttp(), (one) => one.stop());
  const counters = async () => ({
    requests: redis.gateway.counts.requests,
    commands: await commandsOf(redis),
  });
  const { job, order } = await inDrains(() => redis.connect(), counters);
  expect([job, order?.requests]).toEqual([{ requests: 6, commands: 33 }, 16]);
  // Timing can save a command.
  expect(order?.commands).toBeLessThanOrEqual(130);
});

test("a job with a key on Redis, in drains", async () => {
  await using stack = new AsyncDisposableStack();
  const redis = stack.adopt(await startRedisOverHttp(), (one) => one.stop());
  const hooks = queue("hooks").handle(() => {}, { limits: { perKey: { running: 2 } } });
  const jobs = createJobs({ broker: () => redis.connect(), queues: [hooks], log() {} });
  stack.defer(() => jobs.close());
  const counters = async () => ({ commands: await commandsOf(redis) });
  const work = () => jobs.enqueue(hooks, null, { key: "acme" }).then(() => jobs.drain());
  expect(await least(counters, work)).toEqual({ commands: 46 });
});

test("Postgres, in drains", async () => {
  await using stack = new AsyncDisposableStack();
  const server = stack.adopt(await startPostgres("shared_preload_libraries=pg_stat_statements"), (one) =>
    one.stop(),
  );
  const sql = stack.adopt(server.client(1), (one) => one.end());
  await sql`create extension pg_stat_statements`;
  const counters = async () => {
    const [row] = await sql`select coalesce(sum(calls), 0)::int as calls from pg_stat_statements
      where query not like '%pg_stat_statements%'`;
    return { statements: row!.calls };
  };
  expect(await inDrains(server.url, counters)).toEqual({ job: { statements: 6 }, order: { statements: 16 } });
});

test.each([
  ["a job", "one", 4],
  ["an order", "workflow", 34],
] as const)("the rows that %s writes in a Durable Object", async (_, APP, most) => {
  await Deployment.run("workers", { APP }, async (app) => {
    let [rows, ran] = [0, 0];
    const counters = async () => {
      rows += (await app.call<Rows>("/rows")).rowsWritten;
      return { rows };
    };
    const pass = () => app.expectRuns(`/pass?ran=${ran}&ms=900000`, ran);
    const counts = await least(counters, async () => {
      if (APP === "one") await app.enqueue(1, { body: { ms: 40 } });
      else await app.enqueueWaiting().then((signal) => pass().then(signal));
      ran += 1;
      await pass();
    });
    expect(counts.rows).toBeWithin(1, most + 1);
  });
});
