/** Jobs that make more requests at once than the host has connections run one at a time. */
import { describe, expect, test } from "bun:test";
import { queue } from "../../../runtimes/app/mod.ts";
import { BusyWorld } from "../../support/busy_world.ts";

describe.each(["bounded", "lasting"])("in %s drains", (kind) => {
  /** Returns a function that drains some jobs, and returns when they started, counted from the first. */
  function drains(world, work) {
    let starts = [];
    const handler = () => starts.push(world.platform.now()) && work();
    const queues = [queue("work").handle(handler, { concurrency: 10 })];
    return async (count) => {
      starts = [];
      await world.add(count);
      expect(await world.drain({ queues })).toMatchObject({ jobs: count, acked: count });
      return starts.map((at) => at - starts[0]);
    };
  }
  const fanOut = (world, length = 20) =>
    Promise.all(Array.from({ length }, () => world.call("subscriber", 400, 3_000)));

  test.each([
    ["at once", async () => {}],
    ["after a lookup", (world) => world.call("list", 100)],
  ])("ten jobs that call 20 subscribers %s make 200 calls", async (_, prepare) => {
    const world = new BusyWorld(kind);
    await drains(world, () => prepare(world).then(() => fanOut(world)))(10);
    expect(world.timesOf("subscriber")).toHaveLength(200);
  });

  test("the next drain knows of the fan-outs, however late they come", async () => {
    const world = new BusyWorld(kind);
    const drain = drains(world, () => world.platform.sleep(1_000).then(() => fanOut(world)));
    await drain(1);
    await drain(10);
    expect(world.timesOf("subscriber")).toHaveLength(220);
  });

  test("only the first drain of another queue starts a job alone", async () => {
    const world = new BusyWorld(kind);
    const drain = drains(world, () => world.call("one", 1_000));
    expect((await drain(3))[1]).toBeWithin(250, 300);
    expect((await drain(3))[2]).toBeLessThan(50);
  });

  test("a fan-out is forgotten after eight jobs without one", async () => {
    const world = new BusyWorld(kind);
    let length = 20;
    const drain = drains(world, () => fanOut(world, length));
    await drain(1);
    length = 1;
    const starts = await drain(10);
    expect(starts[8]).toBeGreaterThanOrEqual(8 * 400);
    expect(starts[9] - starts[8]).toBeLessThan(50);
  });
});
