/** On NATS, jobs continue without waiting for the next cron. */
import { afterEach, expect, test } from "bun:test";
import { eventually } from "../../support/eventually.ts";
import { type NatsServer, startNats } from "../../support/nats_server.ts";
import { Workerd } from "../../support/workerd.ts";

const DRAINS = { EDDY_DRAINS: "EddyQueue" };
const headers = { authorization: "Bearer token" };

let nats: NatsServer;
let workerd: Workerd;
afterEach(async () => {
  await workerd?.stop();
  await nats?.stop();
});

async function start(objects: Record<string, string>, bindings = {}) {
  nats = await startNats();
  workerd = await Workerd.start({
    entry: `${import.meta.dir}/nats_wakes_worker.ts`,
    flags: ["nodejs_compat"],
    objects,
    bindings: { EDDY_BROKER: nats.url, ...bindings },
    rules: { requests: 50, connections: 6, frozenClock: true },
  });
}

const post = (path: string, body: unknown = null) =>
  workerd.json<{ id: string }>(`/v1/queues/${path}`, {
    method: "POST",
    headers,
    body: JSON.stringify(body),
  });

const recorded = (count: number) =>
  eventually(
    () => workerd.json<unknown[]>("/recorded"),
    ({ length }) => length >= count,
  );

test("the object wakes at the end of a sleep", async () => {
  await start(DRAINS);
  await post("sleeps/jobs");
  expect(await recorded(1)).toEqual(["slept"]);
});

test("the object wakes for a signal", async () => {
  await start(DRAINS);
  const { id } = await post("signals/jobs");
  await eventually(
    () => workerd.json<{ state: string }>(`/v1/queues/signals/jobs/${id}`, { headers }),
    ({ state }) => state === "delayed",
  );
  await post(`signals/jobs/${id}/signals/go`, "now");
  expect(await recorded(1)).toEqual(["now"]);
});

test("the object wakes for each time of a schedule", async () => {
  await start(DRAINS, { SCHEDULED: "true" });
  await post("doubles/jobs", 1);
  expect((await recorded(3)).slice(0, 3)).toEqual(["tick", "tick", "tick"]);
});

test("the object wakes when a rate allows the next job", async () => {
  await start(DRAINS);
  for (const body of [1, 2, 3]) await post("rated/jobs", body);
  expect(await recorded(3)).toEqual([1, 2, 3]);
});

test("the object runs a parent, its children and its follow-ups", async () => {
  await start(DRAINS);
  await post("parents/jobs");
  expect(await recorded(1)).toEqual([4]);
});

test("one cron runs a parent, its children and its follow-ups", async () => {
  await start({});
  await post("parents/jobs");
  expect(await workerd.scheduled()).toBe("ok");
  expect(await workerd.json<unknown[]>("/recorded")).toEqual([4]);
});
