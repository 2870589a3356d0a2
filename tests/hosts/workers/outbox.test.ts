/** Tests follow-up jobs between Durable Objects in workerd, with lost replies, outages and restarts. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { resolve } from "node:path";
import type { QueueSizes } from "../../../src/mod.ts";
import { eventually } from "../../support/eventually.ts";
import { Workerd } from "../../support/workerd.ts";

let workerd: Workerd;
beforeAll(async () => {
  workerd = await Workerd.start({
    entry: resolve(import.meta.dir, "outbox_worker.ts"),
    objects: { RUNS: "Runs", STORES: "Stores", TENANTS: "Tenants" },
    rules: { requests: 50, connections: 6, frozenClock: true },
  });
});
afterAll(() => workerd?.stop());

function objectsOf(binding: string, prefix = "") {
  const call = <T>(action: string, value?: unknown) =>
    workerd.json<T>(`/${action}`, { method: "POST", body: JSON.stringify({ binding, prefix, value }) });
  const seen = () =>
    call<{ logged: { to?: string; error?: string }[]; mailed: string[]; isHeld: boolean }>("seen");
  return {
    call,
    seen,
    arrived: (name: string) =>
      eventually(
        () => call<string[]>("ready", name),
        (jobs) => jobs.length > 0,
      ),
    held: (count: number) =>
      eventually(
        () => call<QueueSizes>("sizes", "orders"),
        ({ ready, held }) => ready === 0 && held === count,
      ),
    failed: (name: string, times = 1) =>
      eventually(
        async () => (await seen()).logged.filter(({ to }) => to === name),
        (lines) => lines.length >= times,
      ),
  };
}

describe.each([
  ["handlers in the object", "RUNS"],
  ["drains from outside", "STORES"],
])("follow-ups of %s", (_, binding) => {
  const { call, arrived, held, failed } = objectsOf(binding);

  test("need no tables until there is one", async () => {
    await call("order", [{}]);
    await held(0);
    expect(await call("inspect")).toMatchObject({ hasOutbox: false });
  });

  test("arrive once and in order although replies are lost", async () => {
    const lossy = `lossy-${binding}`;
    await call("fail", { [lossy]: "loses replies" });
    await call("order", [{ [lossy]: ["a", "b"] }]);
    await failed(lossy, 2);
    await call("order", [{ [lossy]: ["c"] }]);
    await held(3);
    await call("fail", {});
    await held(0);
    expect(await arrived(lossy)).toEqual(["a", "b", "c"]);
  });

  test("wait for a queue that is down, keep no others back, and arrive by alarm after a restart", async () => {
    await call("fail", { down: "down" });
    await call("order", [{ down: ["a", "b"], up: ["c"] }]);
    expect(await arrived("up")).toEqual(["c"]);
    expect((await failed("down"))[0]?.error).toContain("Durable Object");
    await held(2);
    await workerd.restart();
    // Nothing calls the object of `orders`.
    expect(await arrived("down")).toEqual(["a", "b"]);
    await held(0);
  });
});

test("follow-ups are sent, and sent again, while a long job runs", async () => {
  const { call, seen, failed, held } = objectsOf("RUNS");
  await call("fail", { mails: "down" });
  await call("order", ["hold", { mails: ["hello"] }]);
  await failed("mails", 2);
  await call("fail", {});
  expect(await eventually(seen, ({ mailed }) => mailed.length > 0)).toMatchObject({
    mailed: ["hello"],
    isHeld: true,
  });
  await call("letGo");
  await held(0);
  await eventually(
    () => call<{ alarm: number | null }>("inspect"),
    ({ alarm }) => alarm === null,
  );
});

test("an object with a name of its own keeps its follow-ups and asks for objectOf", async () => {
  const { call, failed, held } = objectsOf("RUNS", "acme:");
  await call("order", [{ bills: ["a"] }]);
  expect((await failed("bills"))[0]?.error).toContain("Pass objectOf to queueObject");
  await held(1);
  expect(await objectsOf("RUNS").call<string[]>("ready", "bills")).toEqual([]);
});

test("objectOf says where follow-ups go", async () => {
  const { call, arrived } = objectsOf("TENANTS", "acme:");
  await call("order", [{ bills: ["a"] }]);
  expect(await arrived("bills")).toEqual(["a"]);
});
