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
import { pageAt, pages } from "../support/pages.ts";

const ROOT = join(import.meta.dir, "../..");
const HOUR_MS = 3_600_000;
const FOR_A_DAY = 'maxAttempts: 40, backoff: { max: "1h" }';

/** Returns the shortest and the longest sum of a job's delays, in milliseconds. */
function spanOf({ maxAttempts, retryDelayMs }) {
  const failed = Array.from({ length: maxAttempts - 1 }, (_, index) => index + 1);
  const sum = (random: number) =>
    failed.reduce((ms, attempt) => ms + retryDelay({ attempt, retryDelayMs, random: () => random }), 0);
  return { least: sum(1), most: sum(0) };
}

/** These two take options as the manual writes them. */
const ofHandler = (options: string) =>
  spanOf(resolveOptions(queue("any").handle(() => {}, Bun.JSON5.parse(`{ ${options} }`))));
const ofStep = (options: string) =>
  spanOf(queue("any").workflow(async () => {}, Bun.JSON5.parse(`{ ${options} }`)).workflow.steps);

function shown(ms: number): string {
  const [unitMs, unit] = ms < 60_000 ? [1_000, "s"] : ms < 1.5 * HOUR_MS ? [60_000, "min"] : [HOUR_MS, "h"];
  return `${Number((ms / unitMs).toPrecision(2))} ${unit}`;
}

test.each([ofHandler, ofStep])("the table of retries follows from the backoff code", (span) => {
  const spans = { "the defaults": span(""), [`\`${FOR_A_DAY}\``]: span(FOR_A_DAY) };
  const text = pageAt("docs/reference/handlers.md").text.replace(/ +/g, " ");
  const table = text.split("| options | at least | at most |\n")[1].split("\n\n")[0];
  expect(table.split("\n").slice(1)).toEqual(
    Object.entries(spans).map(([name, { least, most }]) => `| ${name} | ${shown(least)} | ${shown(most)} |`),
  );
});

test("the settings last as long as the manual says", () => {
  expect(ofHandler("").least).toBeGreaterThan(HOUR_MS);
  expect(ofStep("").least).toBeGreaterThan(HOUR_MS);
  expect(ofHandler(FOR_A_DAY).least).toBeGreaterThan(24 * HOUR_MS);
});

test("the handlers of the guide, the recipes and the templates keep the default, unless they call a customer", () => {
  const copied = [
    ...pages.filter(({ path }) => /^(README|docs\/(guide|recipes)\/)/.test(path)),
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
  const webhooks = handlers.filter(({ code }) => /job\.fetch\(|\/webhook\//.test(code));
  expect(handlers.filter(({ code }) => code.includes("maxAttempts:"))).toEqual(webhooks);
  expect(webhooks.map(({ code }) => code.includes(FOR_A_DAY))).toEqual([true, true]);
});

describe("a service is away", () => {
  /** Returns how the jobs with these options have ended, a quarter of an hour after the outage. */
  async function statesAfter(outage: string, options, count = 20): Promise<string[]> {
    let isAway = true;
    const emails = queue("emails").handle(() => {
      if (isAway) throw new Error("Status 503");
    }, options);
    const jobs = createJobs({ queues: [emails], log() {} });
    await using app = testJobs(jobs);
    for (let body = 0; body < count; body++) await jobs.enqueue(emails, body);
    const ended = await app.pass(outage);
    isAway = false;
    return [...ended, ...(await app.pass("15m"))].map(({ state }) => state);
  }

  test.each(["20s", "1h"])(
    "for %s, and 1,000 jobs of the README's example succeed",
    async (outage) => {
      const [{ handler }] = example.worker().queues;
      expect(handler.options).not.toHaveProperty("maxAttempts");
      expect(await statesAfter(outage, handler.options, 1_000)).toEqual(Array(1_000).fill("done"));
    },
    120_000,
  );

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
});
