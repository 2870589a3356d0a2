/** A deploy adds a kind of body while workers with the old schema still run. */
import { describe, expect, test } from "bun:test";
import * as v from "valibot";
import { type Job, jobFor, queue } from "../../../src/mod.ts";
import { defineWorker, Producer } from "../../support/parts.ts";
import { noStrayRejections, World } from "../../support/world.ts";
import { fail } from "../workflow/app.ts";

noStrayRejections();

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
    const old = await start(older, () => fail());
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
    const old = await start(older, () => fail());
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
    const old = await start(older, () => fail());
    await world.platform.pass(1_000);
    await world.platform.run(old.stop());
    expect(await world.peek("dead")).toHaveLength(1);
  });
});
