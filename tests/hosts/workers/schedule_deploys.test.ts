/** Schedules in a Durable Object on the free plan, across deploys, restarts and pauses. */
import { expect, test } from "bun:test";
import { resolve } from "node:path";
import { until } from "../../support/until.ts";
import { Workerd } from "../../support/workerd.ts";
import { scratch } from "../../surfaces/cli/process.ts";
import type { Declaration } from "./schedule_deploys_worker.ts";

const headers = { authorization: "Bearer test" };
const YEARLY = "0 0 1 1 *";

async function begin(first: Declaration[], hold?: Promise<void>) {
  const folder = await scratch();
  const ran: { name: string; at: number; body: string }[] = [];
  const api = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    idleTimeout: 0,
    async fetch({ url }) {
      const [name = "", time = "", body = ""] = new URL(url).pathname.slice(1).split("@");
      ran.push({ name, at: Date.parse(time), body });
      await hold;
      return new Response("");
    },
  });
  const start = (declared: Declaration[]) =>
    Workerd.start({
      entry: resolve(import.meta.dir, "schedule_deploys_worker.ts"),
      folder: folder.path,
      objects: { EDDY_QUEUE: "EddyQueue" },
      rules: { requests: 50, connections: 6 },
      bindings: { API: api.url.origin, SCHEDULES: JSON.stringify(declared) },
    });
  let workerd = await start(first);
  await workerd.scheduled();
  const since = (time: number) => ran.filter(({ at }) => at > time);
  return {
    ran,
    since,
    /** Waits for a job that is due from now on. */
    runs(name: string, from = Date.now()) {
      return until(`${name} runs`, () => since(from).some((one) => one.name === name));
    },
    async deploy(declared: Declaration[]) {
      await workerd.stop();
      workerd = await start(declared);
      await workerd.scheduled();
      return Date.now();
    },
    restart: () => workerd.restart(),
    post: (path: string) => workerd.json(`/v1/queues/work/${path}`, { method: "POST", headers }),
    async names() {
      const list = await workerd.json<{ schedules: Declaration[] }>("/v1/queues/work/schedules", { headers });
      return list.schedules.map(({ name }) => name);
    },
    async [Symbol.asyncDispose]() {
      await workerd.stop();
      await api.stop(true);
      await folder[Symbol.asyncDispose]();
    },
  };
}

test("a deploy adds, changes and removes schedules, keeps a pause, and can be rolled back", async () => {
  const first = [{ name: "changed", times: YEARLY }, { name: "gone" }, { name: "off" }];
  await using app = await begin(first);
  await app.post("schedules/off/pause");
  const kindsAfter = async (declared: Declaration[], name: string) => {
    const deployedAt = await app.deploy(declared);
    await app.runs(name, deployedAt + 1_000);
    return [...new Set(app.since(deployedAt).map(({ name, body }) => `${name} ${body}`))].sort();
  };
  const second = ["added", "changed", "off"].map((name) => ({ name, body: "new" }));
  expect(await kindsAfter(second, "changed")).toEqual(["added new", "changed new"]);
  expect(await kindsAfter(first, "gone")).toEqual(["gone "]);
});

test("a deploy removes the last schedule of a sleeping object", async () => {
  await using app = await begin([{ name: "a", times: YEARLY }]);
  expect(await app.names()).toEqual(["a"]);
  await app.deploy([]);
  await until("it is gone", async () => (await app.names()).length === 0);
});

test("a schedule goes on after a restart, and waits while its queue is paused", async () => {
  await using app = await begin([{ name: "a" }]);
  await app.restart();
  await app.runs("a");
  await app.post("pause");
  const pausedAt = Date.now();
  await app.restart();
  await Bun.sleep(1_500);
  expect(app.since(pausedAt + 100)).toEqual([]);
  await app.post("resume");
  await app.runs("a");
});

test("runs that would overlap are skipped", async () => {
  const { promise, resolve: release } = Promise.withResolvers<void>();
  await using app = await begin([{ name: "a", overlap: "skip" }], promise);
  await app.runs("a", 0);
  await Bun.sleep(3_200);
  release();
  await app.runs("a");
  expect(app.ran[1]!.at - app.ran[0]!.at).toBeGreaterThanOrEqual(3_000);
});
