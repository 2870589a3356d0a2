// needs: nothing
/** The manual's rules of thumb hold under the load that they are meant for. */
import { describe, expect, test } from "bun:test";
import { appendFileSync } from "node:fs";
import { $ } from "bun";
import { z } from "zod";
import { createJobs, cron, queue } from "../../runtimes/app/mod.ts";
import { testJobs } from "../../runtimes/testing/test_jobs.ts";
import { pageAt } from "../support/pages.ts";
import { World } from "../support/world.ts";
import { scratch } from "../surfaces/cli/process.ts";

/** Returns the first handler's options with a rate on this page. */
const optionsOn = (path) => Bun.JSON5.parse(/{ .*limits: { rate.+ }/.exec(pageAt(path).text)[0]);

describe("a backlog under a rate, while some of the broker's replies are late", () => {
  /** Returns the most jobs that two workers start in any period of the service. */
  async function mostStarts(options, periodMs, lateMs) {
    const world = new World({ roundTripMs: 10 });
    world.broker.fault = ({ nth }) => (nth % 5 === 0 ? { delayMs: 5, replyMs: lateMs } : undefined);
    const starts = [];
    const work = queue("work").handle(() => void starts.push(world.platform.now()), options);
    const count = 40 * options.limits.rate.jobs;
    await world.add(count);
    const start = () => world.startDefinition(createJobs({ queues: [work], log() {} }).worker());
    const workers = [await start(), await start()];
    await world.platform.pass(60 * periodMs);
    for (const worker of workers) await world.platform.run(worker.stop());
    expect(starts).toHaveLength(count);
    return Math.max(
      ...starts.map((from) => starts.filter((at) => at >= from && at < from + periodMs).length),
    );
  }

  const guide = optionsOn("docs/guide/quota.md");

  test.each([120, 250])("stays within the guide's ten a second, if they are %d ms late", async (lateMs) => {
    expect(await mostStarts(guide, 1_000, lateMs)).toBe(10);
  });

  test("exceeds them at the same speed with fewer jobs", async () => {
    const limits = { rate: { jobs: 8, per: "1s" } };
    expect(await mostStarts({ ...guide, limits }, 1_000, 120)).toBeGreaterThan(10);
  });

  test("stays within the recipe's two a minute", async () => {
    expect(await mostStarts(optionsOn("docs/recipes/shared-limit.md"), 60_000, 1_000)).toBe(2);
  });
});

test("with the recipe's priority, a run's calls pass the backlog of a shared limit", async () => {
  async function positionsOfCalls(options) {
    const called = [];
    const crm = queue("crm").handle(({ body }) => void called.push(body), optionsOn(PATH));
    const signups = queue("signups").workflow(async (run) => {
      for (const name of ["add", "tag"]) await run.invoke(name, crm, "urgent", options);
    });
    const jobs = createJobs({ queues: [crm, signups] });
    await using app = testJobs(jobs);
    await jobs.enqueueMany(crm, Array(40).fill({ body: "backlog" }));
    await app.pass("10s");
    await jobs.enqueue(signups, null);
    await app.run();
    return [called.indexOf("urgent"), called.lastIndexOf("urgent")];
  }
  const PATH = "docs/recipes/shared-limit.md";
  const [, advised] = /add `({ priority.+?})`/.exec(pageAt(PATH).text);
  expect(await positionsOfCalls(Bun.JSON5.parse(advised))).toEqual([2, 4]);
  expect(await positionsOfCalls({})).toEqual([40, 41]);
});

describe("after a move from Deno KV", () => {
  test("a Date arrives as a string, unless a schema converts it", async () => {
    const dates = [];
    const handler = ({ body }) => void dates.push(body.at);
    const plain = queue("plain").handle(handler);
    const checked = queue("checked", { body: z.object({ at: z.coerce.date() }) }).handle(handler);
    const jobs = createJobs({ queues: [plain, checked] });
    await using app = testJobs(jobs);
    const at = new Date("2030-01-10");
    for (const one of [plain, checked]) {
      await jobs.enqueue(one, { at });
      await app.run();
    }
    expect(dates).toEqual([at.toISOString(), at]);
  });

  test.each([
    [{}, 1],
    [{ concurrency: 30 }, 30],
  ])("a burst of slow calls with %j runs %d at once", async (options, atOnce) => {
    const [world, started] = [new World(), []];
    await world.add(30);
    const work = queue("work").handle(world.takes(2_000, started), options);
    await world.startDefinition(createJobs({ queues: [work], log() {} }).worker());
    await world.platform.pass(1_000);
    expect(started).toHaveLength(atOnce);
  });

  test("jobs without options outlast an outage of 90 seconds", async () => {
    const work = queue("work").handle(() => {
      if (app.now() < end) throw new Error("Status 503");
    });
    const jobs = createJobs({ queues: [work], log() {} });
    await using app = testJobs(jobs);
    const end = app.now() + 90_000;
    await jobs.enqueueMany(work, Array(30).fill({ body: null }));
    expect((await app.run()).map((job) => job.state)).toEqual(Array(30).fill("done"));
  });

  test("Deno's 2 for Monday is a day late, and the name is right", async () => {
    const work = queue("work").handle(() => {});
    const schedules = ["2", "MON"].map((day) => cron(day, `0 9 * * ${day}`, work, null));
    await using app = testJobs(createJobs({ queues: [work], schedules }), { now: new Date("2030-01-13") });
    expect((await app.pass("7 days")).map(({ id }) => id)).toEqual([
      "MON@2030-01-14T09:00:00Z",
      "2@2030-01-15T09:00:00Z",
    ]);
  });
});

test("the manual's line lets git add the packed file to a project that ignores such files", async () => {
  const [, line] = /Add the line `(.+?)`/.exec(pageAt("docs/reference/installing.md").text);
  await using project = await scratch({ ".gitignore": "*.tgz\n", "eddy-1.0.0.tgz": "", "other.tgz": "" });
  const added = () => $`git init -q && git add . && git ls-files "*.tgz"`.cwd(project.path).text();
  expect(await added()).toBe("");
  appendFileSync(project.file(".gitignore"), line);
  expect(await added()).toBe("eddy-1.0.0.tgz\n");
});
