/** Jobs that meet other code than the one that enqueued or started them. */
import { describe, expect, test } from "bun:test";
import * as v from "valibot";
import { type Job, jobFor, queue } from "../../../../src/mod.ts";
import { defineWorker, Producer } from "../../../support/parts.ts";
import { noStrayRejections, World } from "../../../support/world.ts";
import { children, flow, HOSTS } from "../waits/flow.ts";
import { fail, failOnce } from "./run.ts";

noStrayRejections();

describe.each([...HOSTS])("in a %s", (host) => {
  type Code = (job: Job) => Promise<unknown>;
  const one = () => 1;
  const changes: [string, Code, Code][] = [
    ["take payment", (job) => job.step("take payment", one), (job) => job.step("charge", one)],
    ["mail", (job) => job.step("mail", one), (job) => job.step("outer", () => job.step("mail", one))],
    ["sleep: pause", (job) => job.sleep("pause", 1), (job) => job.sleep("break", 1)],
    ["child: a", (job) => job.invoke("a", children, 1), (job) => job.invoke("b", children, 1)],
  ];
  test.each(changes)("new code that no longer calls %s gets one warning", async (name, before, now) => {
    let code = before;
    const { after, warnings } = await flow(host, async (job) => {
      await code(job);
      for (const day of [1, 2, 3]) await job.sleep(`day ${day}`, "1d");
    });
    await after();
    await after("1d");
    expect(warnings).toEqual([]);
    code = now;
    await after("1d");
    expect((await after("1d"))?.state).toBe("done");
    expect(warnings).toMatchObject([{ steps: expect.stringContaining(name) }]);
  });

  test("so does a renamed step within a step that had failed", async () => {
    const { after, warnings } = await flow(
      host,
      (job) => job.step("outer", () => job.step(`charge ${job.attempt}`, one).then(() => failOnce(job))),
      { maxAttempts: 2 },
    );
    await after();
    expect(warnings.at(-1)).toMatchObject({ steps: "outer > charge 1" });
  });

  test("new code without any step gets the warning too", async () => {
    const { after, warnings } = await flow(
      host,
      (job) => job.attempt === 1 && job.step("charge", one).then(() => fail()),
      { maxAttempts: 2 },
    );
    await after();
    expect(warnings.at(-1)).toMatchObject({ steps: "charge" });
  });

  test("a wait whose name changes in each run is named each time", async () => {
    let runs = 0;
    const { after, warnings } = await flow(host, (job) => job.waitFor(`reply ${++runs}`, { timeout: "1h" }));
    for (let hours = 0; hours < 3; hours++) await after("1h");
    expect(warnings.map(({ steps }) => steps)).toEqual(["signal: reply 1", "signal: reply 2"]);
  });
});

test("a job with 2,000 waits that it no longer calls is a dead letter", async () => {
  const world = new World();
  const wait = { kind: "signal", name: "x", wasSkipped: true };
  const waits = Object.fromEntries(Array.from({ length: 1_998 }, (_, n) => [`signal: old ${n}`, wait]));
  await world.add(1, { saved: JSON.stringify({ version: 1_000_001, waits }) });
  let runs = 0;
  const worker = await world.start((job) => job.waitFor(`reply ${++runs}`, { timeout: 10 }));
  await world.untilEmpty();
  await world.platform.run(worker.stop());
  expect([runs, (await world.peek("dead"))[0]?.error]).toEqual([4, expect.stringContaining("same name")]);
});

describe("a body that only the newer schema takes", () => {
  const older = queue("work", { body: v.picklist(["mail"]) });
  const newer = queue("work", { body: v.picklist(["mail", "sms"]) });

  function setUp() {
    const world = new World({ roundTripMs: 2 });
    const producer = new Producer({ broker: world.broker.engine, platform: world.platform });
    const start = (definition: typeof older | typeof newer, handler: (job: Job) => unknown) =>
      world.startDefinition(
        defineWorker({ queues: [definition.handle(handler, { maxAttempts: 1 })], log: () => {} }),
        world.broker.another(),
      );
    return { world, producer, start };
  }

  test("waits for a new worker, and uses no attempt", async () => {
    const { world, producer, start } = setUp();
    const old = await start(older, fail);
    const jobs = Array.from({ length: 20 }, () => ({ body: "sms" as const, headers: { a: "b" } }));
    await producer.enqueueMany(newer, jobs, { whenDone: jobFor(newer, "sms", { headers: { a: "b" } }) });
    await world.platform.pass(120_000);
    const [first] = world.told("finished");
    expect([first?.asked, first?.reason]).toEqual([
      undefined,
      expect.stringContaining("waits up to an hour"),
    ]);
    const seen: unknown[] = [];
    const next = await start(newer, ({ body, attempt, headers }) => seen.push([body, attempt, headers]));
    await world.untilEmpty("work", 3_000_000);
    await world.platform.run(Promise.all([old.stop(), next.stop()]));
    expect(seen).toEqual(Array(21).fill(["sms", 1, { a: "b" }]));
  });

  test("is a dead letter after an hour without one", async () => {
    const { world, producer, start } = setUp();
    const old = await start(older, fail);
    await producer.enqueue(newer, "sms");
    await world.platform.pass(3_590_000);
    expect(await world.peek("dead")).toEqual([]);
    await world.platform.pass(80_000);
    await world.platform.run(old.stop());
    expect(await world.peek("dead")).toMatchObject([
      { attempts: 1, error: expect.stringContaining("schema") },
    ]);
  });

  test("is a dead letter at once if no schema has checked it", async () => {
    const { world, producer, start } = setUp();
    await producer.enqueue(queue("work"), "sms");
    const old = await start(older, fail);
    await world.platform.pass(1_000);
    await world.platform.run(old.stop());
    expect(await world.peek("dead")).toHaveLength(1);
  });
});
