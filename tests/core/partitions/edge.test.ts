// needs: redis
/** Partitions on workerd, with the limits of the free plan. */
import { afterEach, expect, test } from "bun:test";
import { resolve } from "node:path";
import { eventually } from "../../support/eventually.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { Workerd } from "../../support/workerd.ts";
import { eddy, scratch } from "../../surfaces/cli/process.ts";

const names = ["a", "b", "c", "d"];
const customers = Array.from({ length: 16 }, (_, n) => `c${n}`);
const headers = { authorization: "Bearer secret" };
const started: { stop(): Promise<void> }[] = [];
afterEach(() => Promise.all(started.splice(0).map((one) => one.stop())));

async function check(bindings: Record<string, string>) {
  const workerd = await Workerd.start({
    entry: resolve(import.meta.dir, "edge_worker.ts"),
    objects: { EDDY_QUEUE: "Queues" },
    bindings,
    rules: { requests: 50, connections: 6, frozenClock: true },
  });
  started.push(workerd);
  const places: string[] = [];
  for (const customer of customers) places.push(await workerd.json(`/order/${customer}`));
  expect(new Set(places)).toEqual(new Set(names));
  const results = async () => {
    expect(await workerd.scheduled()).toBe("ok");
    return await Promise.all(customers.map((customer) => workerd.json(`/result/${customer}`)));
  };
  const done = await eventually(results, (all) => !all.includes(null));
  expect(done).toEqual(customers.map((customer) => [`invoice of ${customer}`, true]));

  for (const name of names) {
    const ask = <T>(path: string) => workerd.json<T>(`/partitions/${name}/v1${path}`, { headers });
    const children = await ask<{ jobs: unknown[] }>("/queues/invoices/done?limit=100");
    expect(children.jobs).toHaveLength(places.filter((place) => place === name).length);
    expect((await ask<{ schedules: unknown[] }>("/queues/invoices/schedules")).schedules).toHaveLength(
      name === "a" ? 1 : 0,
    );
  }
  expect((await workerd.records()).filter(({ refused, error }) => refused > 0 || error !== null)).toEqual([]);
  return workerd;
}

test("in Durable Objects, children stay in their partition, and one partition can be moved out", async () => {
  const workerd = await check({ A: "objects:a", B: "objects:b", C: "objects:c", D: "objects:d" });

  await using folder = await scratch();
  const from = `worker:${(await workerd.url()).origin}`;
  const move = (address: string) =>
    eddy(["move", "edits", "--from", address, "--to", `sqlite:${folder.file("b")}`], {
      env: { EDDY_TOKEN: "secret" },
    });
  const init = { method: "POST", headers: { ...headers, "eddy-delay": "1h", "eddy-key": "k" }, body: "{}" };
  for (const name of ["a", "b"]) await workerd.json(`/partitions/${name}/v1/queues/edits/jobs`, init);
  expect((await move(from)).err).toContain("End --from with /partitions/NAME, for one of a, b, c, d");
  expect((await move(`${from}/partitions/b`)).out).toBe("Moved 1 job of edits\n");
}, 60_000);

test("on four Redis databases with their own tokens, one cron drains all", async () => {
  const bindings: Record<string, string> = {};
  for (const name of ["A", "B", "C", "D"]) {
    const redis = await startRedisOverHttp();
    started.push(redis);
    Object.assign(bindings, {
      [name]: redis.gateway.url,
      [`EDDY_BROKER_TOKEN_${name}`]: redis.gateway.token,
    });
  }
  await check(bindings);
}, 60_000);
