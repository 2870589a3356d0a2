// needs: redis, release, solo
/**
 * Pins what the templates are billed for: each count meets its bar, and the page on costs is true.
 * It runs alone, because drains size their batches by the time that jobs take.
 */
import { expect, test } from "bun:test";
import type { Figure } from "../../../bench/cost/figure.ts";
import { objectTemplateCosts } from "../../../bench/cost/object_template.ts";
import { redisTemplateCosts } from "../../../bench/cost/redis_template.ts";
import { redisWorkerCosts } from "../../../bench/cost/redis_worker.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { pageAt } from "../../support/pages.ts";

/** Counts vary a little, for example if a new minute of history begins during a run. */
const TOLERANCE = 0.15;
/** Enough that Redis needs its index. */
const SLEEPERS = 1_000;
const TIMEOUT_MS = 300_000;

/** The counts that the page leaves out. */
const UNSTATED: Readonly<Record<string, number>> = {
  "a job, at 23 a minute": 8.5,
  "a job, in batches of 16": 1.8,
  "a job, at one a minute": 29,
  "a job of a schedule, with its drain": 53,
  "an order, as a workflow": 116,
  "an empty drain of ten queues": 3,
  "a worker's job, one by one": 23,
  "a worker's job, in batches of 16": 1.4,
  "written in an idle hour": 0,
  "read per job, beside 2,000 delayed jobs": 45,
  "written per job, at 23 a minute": 2.5,
  "written per job of a schedule": 8,
  "written per order, as a workflow": 34,
  "written per order, at 23 a minute": 25,
  "a job, at one a minute, in a new isolate": 32,
  "a job, at one a minute, without history": 30,
  "a run with five steps": 76,
  "an empty drain with schedules and delayed jobs, in a new isolate": 3,
  "the average of such drains over an hour": 3,
  "a month of ten queues and 200 jobs a day": 343_000,
  "a dashboard poll with history": 5,
  "the first /health of a minute": 2,
  "a repeated /health": 0,
  "written per job, at 23 a minute, without history": 2.35,
  "written per job, at four an hour": 4.0,
  "written per run with five steps": 23,
  "read per dashboard poll, beside 2,000 delayed jobs": 11,
  "a run with a sleep": 118,
  "a run with a sleep, in batches of 16": 14,
  "a run with a signal": 112,
  "a run with a signal, beside the sleepers": 121,
  "a run with a child": 142,
  "one of 40 children": 8.8,
  "an empty drain, beside the sleepers": 3,
  "written per run with a sleep": 29,
  "written per run with a signal": 33,
  "written per run with a child": 44,
  "written per child, among 40": 6.6,
  "read or written in an idle day, beside the sleepers": 0,
  "a page of 50 runs, by state": 13,
  "written per order when it expires, among 20": 3.4,
  "read per page of 50 runs, by state": 166,
};

/** These counts depend on how long jobs take, so each has a range instead of one value. */
const RANGES: Readonly<Record<string, readonly [least: number, most: number]>> = {
  // The 64 jobs write 11 rows. Each of their four batches adds one if the loop claims ahead.
  "written per job, in batches of 16": [11 / 64, 15 / 64],
};

/** Returns the counts in the page's table of this unit, by name. */
function statedIn(unit: string): Map<string, number> {
  const table =
    pageAt("docs/reference/costs.md")
      .text.replace(/ +/g, " ")
      .split(`| what | ${unit} |`)[1]
      ?.split("\n\n")[0] ?? "";
  const rows = [...table.matchAll(/^\| (.+?) \| ([\d.]+) /gm)];
  return new Map(rows.map(([, name = "", value]) => [name, Number(value)]));
}

function check(unit: string, figures: Figure[]) {
  const stated = statedIn(unit);
  expect(figures.filter(({ value, most = Infinity }) => value > most)).toEqual([]);
  const isExpected = ({ name, value }: Figure) => {
    const range = RANGES[name];
    if (range) return value >= range[0] && value <= range[1];
    return Math.abs(value - (stated.get(name) ?? UNSTATED[name] ?? Infinity)) <= value * TOLERANCE;
  };
  expect(figures.filter((figure) => !isExpected(figure))).toEqual([]);
  expect([...stated.keys()].filter((name) => figures.every((figure) => figure.name !== name))).toEqual([]);
}

test(
  "Redis commands",
  async () => {
    const redis = await startRedisOverHttp();
    try {
      check("commands", [
        ...(await redisTemplateCosts(redis, 72, SLEEPERS)),
        ...(await redisWorkerCosts(redis, 30)),
      ]);
    } finally {
      await redis.stop();
    }
  },
  TIMEOUT_MS,
);

test("rows of a Durable Object", async () => check("rows", await objectTemplateCosts(SLEEPERS)), TIMEOUT_MS);
