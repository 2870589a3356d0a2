/**
 * Measures jobs per second on Redis over TCP beside BullMQ, with both on Node and both on Bun.
 *
 * @module
 */
import { NODE } from "../../tests/hosts/node/process.ts";
import { startRedis } from "../../tests/support/redis_server.ts";
import type { BullParams } from "../children/bullmq.ts";
import type { Bench } from "../support/bench.ts";
import type { BrokerSpec } from "../support/brokers.ts";
import { runChild } from "../support/child.ts";
import { type Contender, compare, MANY_SLOTS, type Pair, WAITING } from "../support/compare.ts";
import { eddyOn, NO_PREFETCH } from "../support/eddy_contender.ts";
import { peer } from "../support/peers.ts";

export const tcp: Bench = {
  name: "tcp",
  title: "jobs per second on Redis over TCP, compared with BullMQ on Node and on Bun",
  async run(context) {
    const redis = await startRedis();
    const broker = (): BrokerSpec => ({ kind: "redis-tcp", url: redis.url });
    try {
      for (const [runtime, program] of Object.entries({ Node: NODE, Bun: process.execPath })) {
        const child = { command: [program] };
        const bullmq: Contender = {
          name: peer("BullMQ", "bullmq"),
          jobs: 10_000,
          run: (load) =>
            runChild(
              "bullmq.ts",
              { ...load, keepsDone: false, port: redis.port } satisfies BullParams,
              child,
            ),
        };
        const equal: Pair = ["equal", eddyOn(runtime, broker, 20_000, NO_PREFETCH, child), bullmq];
        const prefetch: Pair = ["prefetch", eddyOn(runtime, broker, 100_000, {}, child), bullmq];
        await compare(context, MANY_SLOTS, [equal, prefetch]);
        await compare(context, WAITING, [prefetch]);
      }
    } finally {
      await redis.stop();
    }
    context.note("equal: both delete finished jobs, and Eddy does not prefetch.");
    context.note("prefetch: the same, with Eddy's default of up to 16 jobs per slot.");
  },
};
