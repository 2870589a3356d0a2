/**
 * Counts what Upstash and Cloudflare bill: Redis commands, and the rows of a Durable Object.
 *
 * @module
 */
import { startRedisOverHttp } from "../../tests/support/gateway.ts";
import type { Figure } from "../cost/figure.ts";
import { objectTemplateCosts } from "../cost/object_template.ts";
import { redisTemplateCosts } from "../cost/redis_template.ts";
import { redisWorkerCosts } from "../cost/redis_worker.ts";
import { atMost, type Bench } from "../support/bench.ts";

export const cost: Bench = {
  name: "cost",
  title: "the billed Redis commands and Durable Object rows of the templates",
  async run(context) {
    const report = (unit: string, figures: readonly Figure[]) => {
      for (const { name, value, most } of figures)
        context.row({ case: name, value, unit, ...(most !== undefined && { bar: atMost(value, most) }) });
    };
    const sleepers = context.pick(100_000, 10_000, 1_000);
    const redis = await startRedisOverHttp();
    try {
      context.progress("the template workers-redis");
      report("commands", await redisTemplateCosts(redis, context.pick(1_440, 144, 72), sleepers));
      context.progress("a long-lived worker on Redis");
      report("commands", await redisWorkerCosts(redis, context.pick(60, 30, 10)));
    } finally {
      await redis.stop();
    }
    context.progress("the template workers");
    report("rows", await objectTemplateCosts(sleepers));
    context.note(`The sleepers are ${sleepers} runs in run.sleep.`);
    context.note("Commands inside scripts count. A job includes its enqueue and its share of the cron.");
  },
};
