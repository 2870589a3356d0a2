// needs: nothing
/** The API says where a run waits, and whether a signal has come in time. */
import { describe, expect, test } from "bun:test";
import { queue } from "../../../runtimes/app/mod.ts";
import { createClient } from "../../../src/http/clients/client.ts";
import { until } from "../../support/until.ts";
import { apiApp } from "./api_app.ts";

const idsOf = ({ runs }) => runs.map(({ id }) => id);

test("a run is listed with the call at which it waits, and is found by it", async () => {
  const orders = queue("orders").workflow(async (run) => {
    await run.race([run.sleep("give up", "1 day"), run.waitFor("paid")]);
    await run.waitFor("packed");
    await run.sleep("cool off", "1 day");
    await run.waitFor("reviewed");
  });
  await using app = apiApp({ queues: [orders] });
  for (const id of ["a", "b", "c"]) await app.jobs.enqueue(orders, null, { id, tags: ["vip"] });
  await app.drain();
  await app.jobs.signal(orders, "b", "paid");
  for (const name of ["paid", "packed"]) await app.jobs.signal(orders, "c", name);
  await app.drain();
  const { runs } = await app.get("runs");
  expect(runs.map(({ id, state, step }) => `${id} ${state} ${step}`)).toEqual([
    "c sleeping cool off",
    "b waiting packed",
    "a waiting paid",
  ]);
  expect(idsOf(await app.get("runs?state=waiting&step=paid"))).toEqual(["a"]);
  expect(idsOf(await app.jobs.list({ state: "sleeping", step: "cool off" }))).toEqual(["c"]);
  expect((await app.jobs.bulk("cancel", { tag: "vip", step: "paid" })).changed).toBe(0);
});

test("a listed run counts all of its waits", async () => {
  const votes = queue("votes").workflow((run) =>
    Promise.all(Array.from({ length: 7 }, (_, n) => run.waitFor(`vote-${n}`))),
  );
  await using app = apiApp({ queues: [votes] });
  await app.jobs.enqueue(votes, null, { id: "a" });
  for (let open = 7; open > 3; open -= 1) {
    await app.drain();
    expect((await app.get("queues/votes/delayed")).jobs[0].waitCount).toBe(open);
    await app.jobs.signal(votes, "a", `vote-${open - 1}`);
  }
});

describe("a signal", () => {
  const orders = queue("orders").workflow(async (run) => {
    const first = await run.waitFor("paid", { timeout: run.body });
    await run.waitFor("go on");
    return [first ?? null, await run.waitFor("paid", { timeout: "1 day" })];
  });

  async function started(timeout, waitsAt, handler = orders) {
    const app = apiApp({ queues: [handler] });
    await app.jobs.enqueue(handler, timeout, { id: "a" });
    await until(`it waits at ${waitsAt}`, async () => {
      await app.drain();
      return (await app.jobs.find(handler, "a")).waitingFor?.[0].name === waitsAt;
    });
    return app;
  }

  test("is delivered before its wait and during it", async () => {
    await using app = await started("1 day", "paid");
    expect(await app.jobs.signal(orders, "a", "go on")).toBe("delivered");
    expect(await app.jobs.signal(orders, "a", "paid")).toBe("delivered");
  });

  test("is late after its timeout, and is kept for a later wait", async () => {
    await using app = await started(1, "go on");
    expect(await app.jobs.signal(orders, "a", "paid", 7)).toBe("late");
    expect(await app.jobs.signal(orders, "a", "paid", 8)).toBe("repeated");
    await app.jobs.signal(orders, "a", "go on");
    await app.drain();
    expect(await app.jobs.result(orders, "a")).toEqual([null, 7]);
  });

  test("is late over HTTP and through the client", async () => {
    await using app = await started(1, "go on");
    const route = app.jobs.dashboard({ authorize: () => true });
    const client = createClient({
      url: "http://localhost",
      fetch: (url, init) => route(new Request(url, init)),
    });
    expect(await client.signal(orders, "a", "paid")).toBe("late");
  });

  test("is late if no worker has noticed the timeout yet", async () => {
    await using app = await started(1_000, "paid");
    const [{ until: endsAt }] = (await app.jobs.find(orders, "a")).waitingFor;
    await until("clocks cannot explain the difference", () => Date.now() > endsAt + 1_100);
    expect(await app.jobs.signal(orders, "a", "paid", 7)).toBe("late");
    await app.jobs.signal(orders, "a", "go on");
    await app.drain();
    expect(await app.jobs.result(orders, "a")).toEqual([null, 7]);
  });

  test("is late if its wait has lost a race", async () => {
    const racing = queue("orders").workflow(async (run) => {
      await run.race([run.waitFor("paid"), run.sleep("give up", 1)]);
      await run.waitFor("go on");
    });
    await using app = await started(null, "go on", racing);
    expect((await app.post("queues/orders/jobs/a/signals/paid")).outcome).toBe("late");
  });
});
