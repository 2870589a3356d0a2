/**
 * Measures jobs per second on Redis, SQLite and in memory, beside BullMQ and bunqueue. `bench/README.md`
 * explains the settings.
 *
 * @module
 */
import type { BullParams } from "../children/bullmq.ts";
import type { BunqueueParams } from "../children/bunqueue.ts";
import type { Bench, Context } from "../support/bench.ts";
import type { BrokerSpec } from "../support/brokers.ts";
import { runChild } from "../support/child.ts";
import { type Contender, compare, MANY_SLOTS, ONE_SLOT, type Pair, WAITING } from "../support/compare.ts";
import { eddyOn, NO_PREFETCH } from "../support/eddy_contender.ts";
import { peer } from "../support/peers.ts";
import { Scratch, startRedisHttp } from "../support/servers.ts";

async function againstBullmq(context: Context): Promise<void> {
  const redis = await startRedisHttp();
  const broker = (): BrokerSpec => ({ kind: "redis", url: redis.url, token: redis.token });
  const bullmq = (keepsDone: boolean): Contender => ({
    name: peer("BullMQ", "bullmq"),
    jobs: 6_000,
    run: (load) =>
      runChild("bullmq.ts", { ...load, keepsDone, port: redis.server.port } satisfies BullParams),
  });
  const eddy = eddyOn("redis", broker, 60_000);
  const deleting = bullmq(false);
  const equal: Pair = ["equal", eddyOn("redis", broker, 10_000, NO_PREFETCH), deleting];
  const prefetch: Pair = ["prefetch", eddy, deleting];
  try {
    await compare(context, ONE_SLOT, [equal, prefetch]);
    await compare(context, MANY_SLOTS, [equal, prefetch, ["defaults", eddy, bullmq(true)]]);
    await compare(context, WAITING, [equal, prefetch]);
  } finally {
    await redis.stop();
  }
}

async function againstBunqueue(context: Context): Promise<void> {
  const scratch = new Scratch();
  const sqlite = (synchronous: "normal" | "full") => (): BrokerSpec => ({
    kind: "sqlite",
    file: scratch.file(),
    synchronous,
  });
  const bunqueue = (jobs: number, keepsDone: boolean, file?: () => string): Contender => ({
    name: peer("bunqueue", "bunqueue"),
    jobs,
    run: (load) => runChild("bunqueue.ts", { ...load, keepsDone, file: file?.() } satisfies BunqueueParams),
  });
  const deleting = bunqueue(1_500, false, () => scratch.file());
  const equal: Pair = ["equal", eddyOn("sqlite", sqlite("normal"), 12_000, NO_PREFETCH), deleting];
  const keeping = bunqueue(1_500, true, () => scratch.file());
  const defaults: Pair = ["defaults", eddyOn("sqlite", sqlite("full"), 20_000), keeping];
  try {
    await compare(context, MANY_SLOTS, [
      equal,
      ["prefetch", eddyOn("sqlite", sqlite("normal"), 30_000), deleting],
      defaults,
    ]);
    await compare(context, WAITING, [equal, defaults]);
    await compare(context, MANY_SLOTS, [
      ["prefetch", eddyOn("memory", () => ({ kind: "memory" }), 100_000), bunqueue(10_000, false)],
    ]);
  } finally {
    scratch.remove();
  }
}

export const loopback: Bench = {
  name: "loopback",
  title: "jobs per second on Redis, SQLite and in memory, compared with BullMQ and bunqueue",
  async run(context) {
    await againstBullmq(context);
    await againstBunqueue(context);
    context.note("equal: the same durability, both delete finished jobs, and Eddy does not prefetch.");
    context.note("prefetch: the same, with Eddy's default of up to 16 jobs per slot.");
    context.note("defaults: the others keep finished jobs, and Eddy has synchronous=full on SQLite.");
    context.note("All queues run on Bun. bench/README.md has the method.");
  },
};
