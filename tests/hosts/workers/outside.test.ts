/** Tests an object that only stores jobs, with a Worker's crons that drain it from outside. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { resolve } from "node:path";
import type { DrainReport, EddyEvent } from "../../../src/mod.ts";
import { Workerd } from "../../support/workerd.ts";

interface Look {
  /** `id:size:attempt`. */
  readonly ran: string[];
  readonly reports: DrainReport[];
  readonly events: EddyEvent[];
}

let workerd: Workerd;
beforeAll(async () => {
  workerd = await Workerd.start({
    entry: resolve(import.meta.dir, "outside_worker.ts"),
    objects: { EDDY_QUEUE: "EddyQueue" },
    rules: { requests: 50, connections: 6, frozenClock: true },
  });
});
afterAll(async () => {
  await workerd?.stop();
});

async function drained(size: number, count: number, mostRuns: number): Promise<Look> {
  const ids = await workerd.json<string[]>(`/test/enqueue?size=${size}&count=${count}`);
  expect((await workerd.json<Look>("/test/look")).ran).toEqual([]);
  const all: Look = { ran: [], reports: [], events: [] };
  do {
    expect(all.reports.length).toBeLessThan(mostRuns);
    expect(await workerd.scheduled()).toBe("ok");
    const { ran, reports, events } = await workerd.json<Look>("/test/look");
    all.ran.push(...ran);
    all.reports.push(...reports);
    all.events.push(...events);
  } while (all.reports.at(-1)!.stopped !== "empty");
  expect(all.ran.sort()).toEqual(ids.map((id) => `${id}:${size}:1`).sort());
  return all;
}

test("jobs run only when a cron drains them", async () => {
  // The CPU time of the free plan allows 50 jobs in a run.
  const { reports } = await drained(10, 99, 2);
  console.log(
    `object from outside: 99 jobs in ${reports.length} run(s) of ${reports.map((one) => one.requests).join(", ")} calls`,
  );
  // Only a cron without jobs counts those that are left.
  await workerd.scheduled();
  expect((await workerd.json<Look>("/test/look")).reports).toMatchObject([{ jobs: 0, left: 0 }]);
});

test("large bodies are split over several responses", async () => {
  const { events } = await drained(1_000_000, 40, 5);
  const got = events.flatMap((event) => (event.type === "claimed" ? [event.got] : []));
  // Thirty-two were requested, but only eight fit into a response.
  expect(Math.max(...got)).toBe(8);
});
