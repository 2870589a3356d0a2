/** A verdict that lets another job start does not wait for company. All times are simulated. */
import { describe, expect, test } from "bun:test";
import { PARENT_HEADER } from "../../../src/broker.ts";
import { queue } from "../../../src/mod.ts";
import { define, drained } from "../../support/draining.ts";
import { noStrayRejections, World } from "../../support/world.ts";

noStrayRejections();

const HOSTS = {
  worker: (world, handler, options) => world.start(handler, options).then(() => world.untilEmpty()),
  drain: (world, handler, options) => drained(world, define(handler, options)),
  "drain with 1,000 requests": (world, handler, options) =>
    drained(world, define(handler, options), { budget: { maxRequests: 1_000 } }),
};

/** Returns the longest time between the starts of 20 empty jobs that each wait for the last, beside a slow one. */
async function longestGap(run, kind) {
  const world = new World({ roundTripMs: 2 });
  const starts = [];
  await world.add(1, { id: "slow", key: "other" });
  await world.add(kind === "follow-ups" ? 1 : 20, { key: "quick" });
  const limits = {
    "follow-ups": undefined,
    ordered: { perKey: { ordered: true } },
    "perKey.running": { perKey: { running: 1 } },
    running: { running: 2 },
  }[kind];
  const handler = async (job) => {
    if (job.id === "slow") return await world.platform.sleep(8_000);
    if (starts.push(world.platform.now()) < 20 && kind === "follow-ups")
      await job.enqueue(queue("work"), null);
  };
  await run(world, handler, { concurrency: 10, limits });
  expect(starts).toHaveLength(20);
  return { gapMs: Math.max(...starts.slice(1).map((at, n) => at - starts[n])), world };
}

describe.each(["ordered", "perKey.running", "running", "follow-ups"])("%s", (kind) => {
  test.each(Object.keys(HOSTS))("in a %s, the next job starts within two round trips", async (host) => {
    expect((await longestGap(HOSTS[host], kind)).gapMs).toBeLessThanOrEqual(6);
  });

  test("a drain with few requests lets verdicts wait for each other", async () => {
    const run = (world, handler, options) =>
      drained(world, define(handler, options), { budget: { maxRequests: 90 } });
    expect((await longestGap(run, kind)).gapMs).toBeGreaterThanOrEqual(250);
  });
});

test.each([
  ["a child's verdict leaves at once, and takes an earlier one along", { [PARENT_HEADER]: "parents|one" }, 1],
  ["other verdicts wait for a request", {}, 3],
])("beside a long job, %s", async (_, headers, held) => {
  const world = new World();
  const times = { long: 10_000, first: 490, second: 500 };
  for (const id of ["long", "first"]) await world.add(1, { id });
  await world.add(1, { id: "second", headers });
  await world.start((job) => world.platform.sleep(times[job.id]), { concurrency: 4 });
  await world.until(() => world.told("finished").length === 2);
  await world.platform.pass(100);
  expect((await world.sizes()).held).toBe(held);
});
