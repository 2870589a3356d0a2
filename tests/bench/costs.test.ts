// needs: redis, release
/** Pins what the templates are billed for: each count meets its bar, and the page on costs states it. */
import { expect, test } from "bun:test";
import type { Figure } from "../../bench/cost/figure.ts";
import { objectTemplateCosts } from "../../bench/cost/object_template.ts";
import { redisTemplateCosts } from "../../bench/cost/redis_template.ts";
import { redisWorkerCosts } from "../../bench/cost/redis_worker.ts";
import { startRedisOverHttp } from "../support/gateway.ts";
import { pageAt } from "../support/pages.ts";

/** Counts vary a little, for example if a new minute of history begins during a run. */
const TOLERANCE = 0.15;
/** Enough that Redis needs its index. */
const SLEEPERS = 1_000;
const TIMEOUT_MS = 300_000;

const rows = pageAt("docs/costs.md").text.matchAll(/^\| (.+?) +\| ([\d.,]+) /gm);
const stated = new Map(
  [...rows].map(([, name = "", value = ""]) => [name, Number(value.replaceAll(",", ""))]),
);

function check(figures: Figure[]) {
  expect(figures.filter(({ value, most = Infinity }) => value > most)).toEqual([]);
  const isStated = ({ name, value }: Figure) =>
    Math.abs(value - (stated.get(name) ?? Infinity)) <= value * TOLERANCE;
  expect(figures.filter((figure) => !isStated(figure))).toEqual([]);
}

test(
  "Redis commands",
  async () => {
    const redis = await startRedisOverHttp();
    try {
      check([...(await redisTemplateCosts(redis, 72, SLEEPERS)), ...(await redisWorkerCosts(redis, 30))]);
    } finally {
      await redis.stop();
    }
  },
  TIMEOUT_MS,
);

test("rows of a Durable Object", async () => check(await objectTemplateCosts(SLEEPERS)), TIMEOUT_MS);
