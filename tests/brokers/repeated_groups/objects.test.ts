/** An interrupted import in Durable Objects, from a Worker on the free plan. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { resolve } from "node:path";
import { sized } from "../../support/sized.ts";
import { until } from "../../support/until.ts";
import { Workerd } from "../../support/workerd.ts";
import { FAULTS } from "./outages.ts";

setDefaultTimeout(sized(120_000, 1_200_000));
const workerd = await Workerd.start({
  entry: resolve(import.meta.dir, "objects_worker.ts"),
  objects: { EDDY_QUEUE: "QueueObject" },
  rules: { requests: 50, connections: 6, depth: 16 },
});
afterAll(() => workerd.stop());
const progress = () => workerd.json("/progress");

async function expectOnce(size) {
  for (let seen = await progress(); seen.summaries === 0 || seen.left > 0; seen = await progress())
    await until("a job runs", async () => !Bun.deepEquals(await progress(), seen));
  const outcome = await workerd.json("/outcome");
  expect(outcome).toEqual({ different: size, ran: size, summaries: [[size, size]], groups: [] });
}

test("a large import is interrupted at each of its requests", async () => {
  const size = sized(1_100, 20_000);
  let failures = 0;
  const add = () => workerd.json(`/large/${size}/each`);
  for (let answer = await add(); answer !== "enqueued"; answer = await add(), failures += 1)
    expect(answer).toBe("enqueue-failed large");
  expect(failures).toBeGreaterThan(size / 250);
  await expectOnce(size);
});

test.each(FAULTS)("any one request %s, and the stored rows run before the repeat", async (fault) => {
  for (let number = 0; ; number += 1) {
    const path = `/import-${number}-${FAULTS.indexOf(fault)}/3`;
    const answer = await workerd.json(`${path}/${number}/${FAULTS.indexOf(fault)}`);
    await until("the stored rows have run", async () => (await progress()).left === 0);
    expect(await workerd.json(path)).toBe("enqueued");
    await expectOnce(3);
    if (answer === "enqueued") return expect(number).toBeGreaterThan(5);
  }
});
