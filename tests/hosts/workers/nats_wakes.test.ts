/** On NATS, jobs continue without waiting for the next poll or the next cron. */
import { afterEach, expect, test } from "bun:test";
import type { ConsumerStatus } from "../../../runtimes/cloudflare/objects/consumer_object.ts";
import { eventually } from "../../support/eventually.ts";
import { type NatsServer, startNats } from "../../support/nats_server.ts";
import { Workerd } from "../../support/workerd.ts";

const CONSUMER = { CONSUMER: "Consumer" };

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
    bindings: { NATS_URL: nats.url, ...bindings },
    rules: { requests: 50, connections: 6, frozenClock: true },
  });
}

const post = (path: string, body: unknown = null) =>
  workerd.json<{ id: string }>(`/v1/queues/${path}`, {
    method: "POST",
    headers: { authorization: "Bearer token" },
    body: JSON.stringify(body),
  });

const recorded = (count: number) =>
  eventually(
    () => workerd.json<unknown[]>("/recorded"),
    ({ length }) => length >= count,
  );

test("the consumer wakes at the end of a sleep", async () => {
  await start(CONSUMER);
  await post("sleeps/jobs");
  expect(await recorded(1)).toEqual(["slept"]);
});

test("the consumer wakes for a signal", async () => {
  await start(CONSUMER);
  const { id } = await post("signals/jobs");
  await eventually(
    () => workerd.json<ConsumerStatus>("/status"),
    ({ draining, lastReport }) => !draining && lastReport !== null,
  );
  await post(`signals/jobs/${id}/signals/go`, "now");
  expect(await recorded(1)).toEqual(["now"]);
});

test("the consumer wakes for each time of a schedule", async () => {
  await start(CONSUMER, { SCHEDULED: "true" });
  await post("doubles/jobs", 1);
  expect((await recorded(3)).slice(0, 3)).toEqual(["tick", "tick", "tick"]);
});

test("the consumer wakes when a rate allows the next job", async () => {
  await start(CONSUMER);
  for (const body of [1, 2, 3]) await post("rated/jobs", body);
  expect(await recorded(3)).toEqual([1, 2, 3]);
});

test("the consumer runs a parent, its children and its follow-ups", async () => {
  await start(CONSUMER);
  await post("parents/jobs");
  expect(await recorded(1)).toEqual([4]);
});

test("one cron runs a parent, its children and its follow-ups", async () => {
  await start({});
  await post("parents/jobs");
  expect(await workerd.scheduled()).toBe("ok");
  expect(await workerd.json<unknown[]>("/recorded")).toEqual([4]);
});
