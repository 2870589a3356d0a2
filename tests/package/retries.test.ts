// needs: nothing
/** The manual's table of retries is true, and the code that readers copy outlasts an outage. */
import { describe, expect, test } from "bun:test";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { jobs as example } from "../../examples/worker.ts";
import { createJobs, queue } from "../../runtimes/app/mod.ts";
import { testJobs } from "../../runtimes/testing/test_jobs.ts";
import { resolveOptions } from "../../src/define/options.ts";
import { retryDelay } from "../../src/job/running/backoff.ts";
import { backoffMs } from "../../src/workflow/attempts.ts";
import { pageAt, pages } from "../support/pages.ts";

const ROOT = join(import.meta.dir, "../..");
const HOUR_MS = 3_600_000;
const FOR_AN_HOUR = "maxAttempts: 40";
const FOR_A_DAY = 'maxAttempts: 100, backoff: { max: "1h" }';

/** The random numbers that stand for all, and the steps in which a sum of delays is counted. */
const RANDOMS = Array.from({ length: 1_000 }, (_, index) => (index + 0.5) / 1_000);
const BINS = 5_000;

/** Returns the sum of a job's delays, in milliseconds: one in a million is below `least`, and half are below `usual`. */
function spanOf(maxAttempts: number, delayMs: (attempt: number, random: number) => number) {
  const failed = Array.from({ length: maxAttempts - 1 }, (_, index) => index + 1);
  const most = failed.reduce((sum, attempt) => sum + delayMs(attempt, 1), 0);
  const binMs = most / BINS;
  let chances = Float64Array.of(1);
  for (const attempt of failed) {
    const delays = Map.groupBy(RANDOMS, (random) => Math.round(delayMs(attempt, random) / binMs));
    const next = new Float64Array(chances.length + Math.max(...delays.keys()));
    for (const [delay, { length }] of delays)
      for (let sum = 0; sum < chances.length; sum++)
        next[sum + delay] += (chances[sum] * length) / RANDOMS.length;
    chances = next;
  }
  const quantile = (share: number) => {
    let sum = 0;
    for (let below = chances[0]; below < share; below += chances[sum]) sum += 1;
    return sum * binMs;
  };
  return { least: quantile(1e-6), usual: quantile(0.5), most };
}

/** Takes a handler's options as the manual writes them. */
function spanOfHandler(options: string) {
  const handler = queue("any").handle(() => {}, Bun.JSON5.parse(`{ ${options} }`));
  const { maxAttempts, retryDelayMs } = resolveOptions(handler);
  return spanOf(maxAttempts, (attempt, random) =>
    retryDelay({ attempt, retryDelayMs, random: () => random }),
  );
}

function spanOfStep(options = {}) {
  const { steps } = queue("any").workflow(async () => {}, options).workflow;
  return spanOf(steps.maxAttempts, (attempt, random) =>
    backoffMs(steps, undefined, { random: () => random }, { attempt }),
  );
}

function shown(ms: number): string {
  const [unitMs, unit] = ms < 60_000 ? [1_000, "s"] : ms < 1.5 * HOUR_MS ? [60_000, "min"] : [HOUR_MS, "h"];
  return `${Number((ms / unitMs).toPrecision(2))} ${unit}`;
}

test("the table of retries follows from the backoff code", () => {
  const spans = {
    "the defaults": spanOfHandler(""),
    [`\`${FOR_AN_HOUR}\``]: spanOfHandler(FOR_AN_HOUR),
    [`\`${FOR_A_DAY}\``]: spanOfHandler(FOR_A_DAY),
    "the defaults of a workflow's step": spanOfStep(),
  };
  const text = pageAt("docs/reference/handlers.md").text.replace(/ +/g, " ");
  const table = text.split("| options | at least | usually | at most |\n")[1].split("\n\n")[0];
  expect(table.split("\n").slice(1)).toEqual(
    Object.entries(spans).map(
      ([name, { least, usual, most }]) => `| ${[name, ...[least, usual, most].map(shown)].join(" | ")} |`,
    ),
  );
});

test("the settings last as long as their comments say", () => {
  expect(spanOfHandler(FOR_AN_HOUR).least).toBeGreaterThan(HOUR_MS);
  expect(spanOfStep().least).toBeGreaterThan(HOUR_MS);
  expect(spanOfHandler(FOR_A_DAY).least).toBeGreaterThan(24 * HOUR_MS);
});

test("a workflow's own backoff shortens its retries as the manual says", () => {
  const [usual, own] = [{}, { backoff: { max: "15m" } }].map((one) =>
    Math.round(spanOfStep(one).usual / 60_000),
  );
  expect(pageAt("docs/reference/runs.md").text).toContain(
    `for ${usual} minutes by default, but for ${own} with \`backoff: { max: "15m" }\``,
  );
});

test("each handler of the guide, the recipes and the templates has one of those settings", () => {
  // These pages show how to connect a host or leave another product.
  const setups = /(frameworks|deno-deploy|nextjs|supabase|wake|moving[\w-]*)\.md$/;
  const copied = [
    ...pages.filter(({ path }) => /^(README|docs\/(guide|recipes)\/)/.test(path) && !setups.test(path)),
    ...globSync("templates/*/*.ts", { cwd: ROOT }).map((path) => ({
      path,
      text: readFileSync(join(ROOT, path), "utf8"),
    })),
  ];
  const handlers = copied.flatMap(({ path, text }) =>
    text
      .replace(/\s+/g, " ")
      .split(/\.handle(?:Batch)?\(/)
      .slice(1)
      .map((code) => ({ path, code: code.split("```")[0] })),
  );
  expect(handlers.length).toBeGreaterThan(15);
  const brief = handlers.filter(({ code }) => !code.includes(FOR_AN_HOUR) && !code.includes(FOR_A_DAY));
  expect(brief).toEqual([]);
  const webhooks = handlers.filter(({ code }) => /job\.fetch\(|\/webhook\//.test(code));
  expect(webhooks.map(({ code }) => code.includes(FOR_A_DAY))).toEqual([true, true]);
});

describe("a service is away", () => {
  /** Returns how 20 jobs with these options have ended, a quarter of an hour after the outage. */
  async function statesAfter(outage: string, options): Promise<string[]> {
    let isAway = true;
    const emails = queue("emails").handle(() => {
      if (isAway) throw new Error("Status 503");
    }, options);
    const jobs = createJobs({ queues: [emails], log() {} });
    await using app = testJobs(jobs);
    for (let body = 0; body < 20; body++) await jobs.enqueue(emails, body);
    const ended = await app.pass(outage);
    isAway = false;
    return [...ended, ...(await app.pass("15m"))].map(({ state }) => state);
  }

  test.each(["20s", "45m"])("for %s, and the jobs of the README's example succeed", async (outage) => {
    const [{ handler }] = example.worker().queues;
    expect(await statesAfter(outage, handler.options)).toEqual(Array(20).fill("done"));
  });

  // The old queue's last attempt comes soon after the outage.
  test.each([
    ["BullMQ", "(attempt) => 5000 * 2 ** (attempt - 1)", 8, "10m"],
    ["Cloudflare Queues", '() => "60s"', 4, "150s"],
    ["JetStream", '(attempt) => (attempt === 1 ? "5s" : "30s")', 12, "270s"],
    ["Deno KV", "(attempt) => delays[attempt - 1]", 3, "10m"],
  ])("and the backoff for moving from %s outlives it", async (_, code, maxAttempts, outage) => {
    expect(pageAt("docs/recipes/moving.md").text).toContain(`\`backoff: ${code}\``);
    const backoff = new Function("delays", `return ${code}`)([60_000, 600_000]);
    expect(await statesAfter(outage, { maxAttempts, backoff })).toEqual(Array(20).fill("done"));
  });

  test("for 10m, and jobs with only BullMQ's delay as their base become dead letters", async () => {
    expect(await statesAfter("10m", { maxAttempts: 8, backoff: { base: "5s" } })).toContain("dead");
  });

  test("for 20s, and jobs with the defaults become dead letters", async () => {
    expect(await statesAfter("20s", {})).toEqual(Array(20).fill("dead"));
  });
});
