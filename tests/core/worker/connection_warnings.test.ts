/** Tests that a drain says when a lack of connections has ended a request. */
import { expect, test } from "bun:test";
import { queue } from "../../../runtimes/app/mod.ts";
import { BusyWorld } from "../../support/busy_world.ts";
import { noStrayRejections } from "../../support/world.ts";

noStrayRejections();

const times = (count, make) => Promise.all(Array.from({ length: count }, make));

/** Drains ten jobs of each queue, and returns the warnings. The log throws at each of them. */
async function warningsOf(work, options = {}, names = ["work"]) {
  const world = new BusyWorld("lasting");
  const lines = [];
  const log = (level, message, fields) => {
    if (!message.startsWith("A request")) return;
    lines.push(`${level} ${fields.queue}: ${message}`);
    throw new Error("The log is broken");
  };
  for (const name of names) await world.add(10, {}, name);
  const queues = names.map((name) =>
    queue(name).handle((job) => work(world, job), { maxAttempts: 1, ...options }),
  );
  await world.drain({ queues, log });
  return lines;
}

const late = (parallel, timeoutMs) => async (world) => {
  await world.platform.sleep(1_000);
  await times(parallel, () => world.call("model", 4_000, timeoutMs));
};

test.each([
  ["in line", 2_000, 2_000],
  ["after it was sent", 5_000, 4_000],
])("a request that times out %s is logged once, with its wait", async (_, timeoutMs, waitedMs) => {
  const work = (world) =>
    times(6, (_, index) => world.call("model", 4_000, index < 5 ? undefined : timeoutMs));
  const lines = await warningsOf(work);
  expect(lines).toEqual([
    expect.stringContaining(`warn work: A request waited ${waitedMs} ms for a connection`),
  ]);
  expect(lines[0]).toContain("A job made 6 requests at once");
});

test.each([
  [1, 3],
  [2, 6],
  [5, 12],
])("twelve slots with %d requests at once are advised %d objects", async (parallel, objects) => {
  const [line] = await warningsOf(late(parallel, 5_000), { concurrency: 12 });
  expect(line).toEndWith(`pass \`objects: { work: ${objects} }\` to createJobs`);
});

test("each queue gets its own line", async () => {
  const lines = await warningsOf(late(1, 5_000), { concurrency: 10 }, ["mails", "web-hooks"]);
  expect(lines.map((line) => /{.*}/.exec(line)[0]).sort()).toEqual(['{ "web-hooks": 2 }', "{ mails: 2 }"]);
});

test.each([
  ["waits and succeeds", late(6, 60_000)],
  [
    "hangs after a very short wait",
    (world) => times(6, (_, index) => world.call("model", index < 5 ? 5 : Infinity, 5_000)),
  ],
  ["times out without a wait", late(1, 2_000)],
  [
    "is aborted by its job's timeout",
    (_, job) => times(6, () => job.fetch("http://127.0.0.1/hook/Infinity")),
  ],
])("nothing is logged of a request that %s", async (_, work) => {
  expect(await warningsOf(work, { timeout: "10s" })).toEqual([]);
});

test("hanging requests that ended jobs have left behind are logged once", async () => {
  const visit = async (world) => {
    await world.call("page", 30);
    world.call("ping", Infinity).catch(() => {});
  };
  expect(await warningsOf(visit)).toEqual([expect.stringContaining("warn work: A request outlived its job")]);
});
