/** Tests that objects on the free plan go on working beside a step that does not end. */
import { expect, test } from "bun:test";
import { resolve } from "node:path";
import type { BudgetOptions } from "../../../src/worker/drain/drain.ts";
import { Workerd } from "../../support/workerd.ts";
import type { InvocationRecord } from "../../support/workerd_rules.ts";
import type { Work } from "./long_step_worker.ts";

/** Resolves when each queue is in a long step, and in an alarm's event. No other alarm goes off during one. */
async function besideLongSteps(budget: BudgetOptions = {}) {
  const calls: string[] = [];
  const records: InvocationRecord[] = [];
  const longSteps = Promise.withResolvers<void>();
  const api = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    idleTimeout: 0,
    async fetch({ url }) {
      calls.push(new URL(url).pathname);
      if (url.includes("/long")) await longSteps.promise;
      return new Response(null, { status: 204 });
    },
  });
  const workerd = await Workerd.start({
    entry: resolve(import.meta.dir, "long_step_worker.ts"),
    objects: { EDDY_QUEUE: "EddyQueue" },
    rules: { requests: 50, connections: 6, depth: 16, frozenClock: true },
    bindings: { API: api.url.origin, BUDGET: JSON.stringify(budget) },
  });
  const enqueue = (queue: string, works: Work[]) =>
    workerd.json(`/${queue}`, { method: "POST", body: JSON.stringify(works) });
  /** Sends nothing to the objects, because each call would renew their limits. */
  const untilCalls = async (count: number) => {
    while (new Set(calls).size < count + 2) await Bun.sleep(20);
    records.push(...(await workerd.records()));
  };
  for (const queue of ["a", "b"]) await enqueue(queue, [{ name: `long-${queue}` }]);
  await untilCalls(0);
  await Bun.sleep(1_200);
  return {
    enqueue,
    untilCalls,
    repeated: () => calls.filter((path, index) => calls.indexOf(path) !== index),
    refused: () => records.filter(({ refused }) => refused > 0),
    alarms: () => records.filter(({ kind }) => kind === "alarm").length,
    async [Symbol.asyncDispose]() {
      longSteps.resolve();
      await workerd.stop();
      await api.stop(true);
    },
  };
}

const runs = (length: number, work: Partial<Work> = {}) =>
  Array.from({ length }, (_, index) => ({ name: `run${index}`, ...work }));

test("500 short runs wait for no long step, and take about one alarm for each 50 requests", async () => {
  await using app = await besideLongSteps();
  await app.enqueue("a", runs(500));
  await app.untilCalls(500);
  expect([app.repeated(), app.refused()]).toEqual([[], []]);
  expect(app.alarms()).toBeLessThanOrEqual(15);
}, 120_000);

test("100 children in turn wait for no long step, and are never nested too deeply", async () => {
  await using app = await besideLongSteps();
  await app.enqueue("a", [{ name: "parent", children: 100 }]);
  await app.untilCalls(101);
  expect([app.repeated(), app.refused()]).toEqual([[], []]);
  expect(app.alarms()).toBeLessThanOrEqual(60);
}, 120_000);

test("handlers that enqueue each other's jobs are never nested too deeply", async () => {
  await using app = await besideLongSteps();
  await app.enqueue("a", [{ name: "first", passes: 40 }]);
  await app.untilCalls(41);
  expect([app.repeated(), app.refused()]).toEqual([[], []]);
}, 120_000);

test.each([
  ["steps with more requests than an event has", {}, runs(3, { calls: 120 }), 360],
  ["runs with declared requests", { requestsPerJob: 3 }, runs(60, { calls: 3, hidden: true }), 180],
  ["more runs than an event has processor time for", { cpuMsPerJob: 2_000 }, runs(60), 60],
] as const)(
  "%s wait for no long step",
  async (_, budget, works, calls) => {
    await using app = await besideLongSteps(budget);
    await app.enqueue("a", [...works]);
    await app.untilCalls(calls);
    expect([app.repeated(), app.refused()]).toEqual([[], []]);
  },
  120_000,
);

test("requests that are not declared are learned beside a long step", async () => {
  await using app = await besideLongSteps();
  await app.enqueue("a", runs(200, { calls: 2, hidden: true }));
  await app.untilCalls(400);
  expect(app.repeated().filter((path) => path.startsWith("/long"))).toEqual([]);
}, 120_000);
