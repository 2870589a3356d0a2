/** A drain begins with the last one's batch size, wherever the broker keeps that. */
import { expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { drain } from "../../../src/worker/drain/drain.ts";
import { World } from "../../support/world.ts";

test.each([
  ["with a memo", {}],
  ["like NATS", { waits: true, counts: false, lacks: ["memo"] }],
])("on a broker %s, a third drain gets 200 empty jobs in four claims", async (_, options) => {
  const world = new World({ roundTripMs: 100, ...options });
  const worker = createJobs({ queues: [queue("work").handle(() => {}, { concurrency: 4 })] }).worker();
  const { broker, platform, on } = world;
  const claims = [];
  for (let drains = 0; drains < 3; drains++) {
    await world.add(200);
    world.events.length = 0;
    await platform.run(drain(worker, { broker, platform, on }));
    claims.push(world.told("claimed").flatMap(({ got }) => got || []));
  }
  expect(claims[0][0]).toBe(4);
  expect(claims[2]).toEqual([64, 64, 64, 8]);
});
