/**
 * Measures how much longer ten times the steps, keys, schedules or kept results take.
 *
 * @module
 */
import { startPostgres } from "../../tests/support/postgres_server.ts";
import type { GrowthParams } from "../children/growth.ts";
import { alternate } from "../support/alternate.ts";
import { atMost, type Bench } from "../support/bench.ts";
import type { BrokerSpec } from "../support/brokers.ts";
import { runChild } from "../support/child.ts";
import { median } from "../support/figures.ts";
import { newDatabase, Scratch, startRedisHttp } from "../support/servers.ts";

const MAX_RATIO = 12;

export const growth: Bench = {
  name: "growth",
  title: "the time for ten times the steps, keys, schedules and kept results",
  async run(context) {
    const counts: readonly (readonly [GrowthParams["work"], number])[] = [
      ["steps", context.pick(100, 100, 2)],
      ["keys", context.pick(10_000, 2_000, 2)],
      ["schedules", context.pick(100, 100, 2)],
      ["kept results", context.pick(2_000, 1_000, 2)],
    ];
    const scratch = new Scratch();
    const [redis, postgres] = await Promise.all([startRedisHttp(), startPostgres()]);
    const stores: Record<string, () => Promise<BrokerSpec>> = {
      SQLite: async () => ({ kind: "sqlite", file: scratch.file(), synchronous: "normal" }),
      Redis: async () => ({ kind: "redis", url: redis.url, token: redis.token }),
      Postgres: async () => ({ kind: "postgres", url: await newDatabase(postgres, "on") }),
    };
    try {
      for (const [store, create] of Object.entries(stores)) {
        for (const [work, few] of counts) {
          context.progress(`${store}, ${work}`);
          const measure = (count: number) => async () => {
            const params: GrowthParams = { broker: await create(), work, count, warmUp: few };
            return (await runChild<{ ms: number }>("growth.ts", params)).ms;
          };
          const times = await alternate(context.rounds, [measure(few), measure(few * 10)]);
          const [small, large] = times.map(median) as [number, number];
          context.row({
            case: `${store}, ${(few * 10).toLocaleString("en-US")} ${work}`,
            value: large,
            unit: "ms",
            against: "a tenth of them",
            ratio: large / small,
            bar: atMost(large / small, MAX_RATIO, "×"),
          });
        }
      }
    } finally {
      await Promise.all([redis.stop(), postgres.stop()]);
      scratch.remove();
    }
  },
};
