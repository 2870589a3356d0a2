/** Which late queues are told to get more connections, on a simulated host with five. */
import { describe, expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { seededRandom } from "../../../runtimes/simulated.ts";
import { createApp } from "../../../src/http/app.ts";
import { BusyWorld } from "../../support/busy_world.ts";

const MINUTE = 60_000;
const rate = (jobs, per) => ({ limits: { rate: { jobs, per } } });

/** Returns the first queue's advice about objects at each of these minutes of one drain, or else its cause. */
async function advice(kind, options, minutes = [6, 7, 8]) {
  const world = new BusyWorld(kind);
  const { platform } = world;
  const broker = world.broker.engine;
  const random = seededRandom(1);
  const queues = [];
  for (const [name, { ms = 10_000, callsUntil = Infinity, ...own }] of Object.entries(options)) {
    const work = (ms) => (platform.now() < callsUntil ? world.call(name, ms) : platform.sleep(ms));
    const handler = async () => void (await work(Math.round(ms * (0.5 + random()))));
    queues.push(queue(name).handle(handler, { concurrency: 20, ...own }));
    await world.add(1_500, {}, name);
  }
  const api = createApp({
    definition: createJobs({ queues }).worker(),
    broker,
    platform,
    requireToken: false,
  });
  const asked = minutes.map(async (minute) => {
    await platform.sleep(minute * MINUTE);
    const { diagnosis } = (await (await api.request("http://localhost/v1/queues")).json()).queues[0];
    return diagnosis?.fix.match(/objects: {.*}/)?.[0] ?? diagnosis?.cause;
  });
  await world.drain({ queues }, { maxTime: (minutes.at(-1) + 3) * MINUTE }, broker);
  return await Promise.all(asked);
}

describe.each(["bounded", "lasting"])("in a %s drain", (kind) => {
  test.each([
    ["one slot too many", { "a:b": { concurrency: 6 } }, 'objects: { "a:b": 2 }'],
    ["a rate that is out of reach", { a: rate(10, "1s") }, "objects: { a: 4 }"],
    ["a running limit that is out of reach", { a: { limits: { running: 12 } } }, "objects: { a: 4 }"],
    ["few slots beside a busy queue", { a: { concurrency: 4 }, b: {} }, "objects: { a: 1 }"],
    ["five slots", { a: { concurrency: 5 } }, "behind"],
    ["one slot beside a busy queue", { a: { concurrency: 1 }, b: {} }, "behind"],
    ["jobs without requests", { a: { callsUntil: 0 } }, "behind"],
    ["a running limit of five", { a: { limits: { running: 5 } } }, "limits"],
    ["a rate", { a: rate(1, "3s") }, "limits"],
    ["a rate in bursts", { a: rate(45, "2m") }, "limits"],
    ["a rate beside a busy queue", { a: { ms: 50, ...rate(1, "2s") }, b: {} }, "limits"],
    ["a rate of slow calls beside a busy queue", { a: rate(1, "10s"), b: {} }, "limits"],
  ])("the advice for %s", async (_, options, expected) => {
    expect(await advice(kind, options)).toEqual([expected, expected, expected]);
  });
});

test("the advice begins when work is late, and lasts as long as the waits", async () => {
  const options = { a: { ms: 40_000, callsUntil: 50 * MINUTE } };
  const line = "objects: { a: 4 }";
  expect(await advice("lasting", options, [4, 6, 50, 55])).toEqual([undefined, line, line, "behind"]);
});
