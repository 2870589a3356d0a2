// needs: solo
/** Tests runs that wait in Durable Objects, with the free plan's rules. A restart kills workerd. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { resolve } from "node:path";
import { eventually } from "../../support/eventually.ts";
import { sized } from "../../support/sized.ts";
import { until } from "../../support/until.ts";
import { Workerd } from "../../support/workerd.ts";

const YEAR_MS = 365 * 86_400_000;
const CHILDREN = sized(250, 1_000);
const reports: [path: string, value: unknown][] = [];
const reported = <T = unknown>(kind: string) =>
  reports.filter(([path]) => path === `/${kind}`).map(([, value]) => value as T);
const api = Bun.serve({
  hostname: "127.0.0.1",
  port: 0,
  async fetch(request) {
    // A kill may cut the body off.
    const value = await request.json().catch(() => undefined);
    if (value !== undefined) reports.push([new URL(request.url).pathname, value]);
    return new Response();
  },
});

let workerd: Workerd;
beforeAll(async () => {
  workerd = await Workerd.start({
    entry: resolve(import.meta.dir, "waits_worker.ts"),
    objects: { EDDY_QUEUE: "EddyQueue" },
    bindings: { API: api.url.origin },
    rules: { requests: 50, connections: 6, frozenClock: true },
  });
});
afterAll(() => Promise.all([workerd?.stop(), api.stop(true)]));

const call = <T = unknown>(method: string, ...args: unknown[]) =>
  workerd.json<T>(`/${method}`, { method: "POST", body: JSON.stringify(args) });
const inspect = (name: string) => () => call<{ rows: number; alarm: number | null }>("inspect", name);
const untilEmpty = (...names: string[]) =>
  Promise.all(names.map((name) => eventually(inspect(name), ({ rows }) => rows === 0)));

test("the alarm waits a year for one sleeper, and wakes another after a restart", async () => {
  const earliest = Date.now() + YEAR_MS - 1_000;
  const yearAhead = () => eventually(inspect("sleepers"), ({ alarm }) => Number(alarm) > earliest);
  await call("enqueue", "sleepers", "365d", { id: "long" });
  const { alarm } = await yearAhead();
  expect(alarm).toBeLessThan(Date.now() + YEAR_MS + 1_000);
  await call("enqueue", "sleepers", "2s", { id: "short" });
  await eventually(
    () => call<{ state: string } | null>("find", "sleepers", "short"),
    (job) => job?.state === "done" || job?.state === "delayed",
  );
  await workerd.restart();
  await until("the sleeper woke", () => reported("woke").length > 0);
  // The alarm is now set for the sweep of the finished run's record.
  expect(await call("find", "sleepers", "long")).toMatchObject({ state: "delayed" });
  expect(reported("woke")).not.toContain("long");
});

test(`a run awaits ${CHILDREN} children in another object`, async () => {
  await call("enqueue", "parents", { child: "squares", count: CHILDREN });
  await until("the parent has ended", () => reported("results").length > 0);
  expect(reported("results")).toEqual([Array.from({ length: CHILDREN }, (_, n) => n ** 2)]);
  await untilEmpty("parents", "squares");
});

test("cancelling a parent aborts the children that run, and deletes the others", async () => {
  await call("enqueue", "parents", { child: "endless", count: 200 }, { id: "parent" });
  await until("a child runs", () => reported("started").length > 0);
  expect(await call<string>("cancel", "parents", "parent")).toBe("delayed");
  await untilEmpty("parents", "endless");
  await until("all were aborted", () => reported("aborted").length === reported("started").length);
  expect(reported("started").length).toBeLessThan(200);
});

test("kills lose no signal, enqueue no child twice and strand no parent", async () => {
  const all: string[] = [];
  for (const pauseMs of [0, 10, 40, 150]) {
    const ids = Array.from({ length: 8 }, (_, n) => `${pauseMs}-${n}`);
    all.push(...ids);
    await call(
      "enqueueMany",
      "orders",
      ids.map((id) => ({ id, body: null })),
    );
    const results = await Promise.all(ids.map((id) => call("signal", "orders", id, "paid", `for ${id}`)));
    expect(results).toEqual(ids.map(() => "delivered"));
    await Bun.sleep(pauseMs);
    await workerd.restart();
  }
  // Only alarms wake the objects now.
  await until("all orders have ended", () => new Set(reported("order")).size >= all.length);
  expect(new Set(reported("order"))).toEqual(new Set(all.map((id) => `${id}.0,${id}.1,${id}.2 for ${id}`)));
  await untilEmpty("orders", "parts");
  // A child that runs again after a kill has the same id, and a later attempt.
  const runs = reported<string[]>("part");
  expect(new Set(runs.map(([, id]) => id)).size).toBe(3 * all.length);
  expect(new Set(runs.map(String)).size).toBe(runs.length);
}, 180_000);
