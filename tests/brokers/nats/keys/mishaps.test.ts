/** Keys and `unique` after a freeze at the worst moment, a failed read, a purge and a full stream. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { ACK, ids, ofKey, put, settle, take } from "../../../../adapters/conformance/steps.ts";
import { toToken } from "../../../../adapters/nats/streams/names.ts";
import { queue } from "../../../../runtimes/app/mod.ts";
import type { BrokerQueue } from "../../../../src/broker.ts";
import { eventually } from "../../../support/eventually.ts";
import { LONG, natsForFile } from "../../../support/nats_fixture.ts";
import { DyingClient } from "../../../support/nats_state.ts";
import { deaf, gated, losing } from "../../../support/nats_tap.ts";
import { until } from "../../../support/until.ts";
import { appOn } from "./apps.ts";
import { LIMITS } from "./judge.ts";

setDefaultTimeout(120_000);

const nats = natsForFile();
const key = "a";
const rules = LIMITS.ordered;

const next = (queue: BrokerQueue, max = 1) =>
  eventually(
    () => take(queue, max),
    (got) => got.length > 0,
  );

function orderedApp() {
  const [ran, warnings] = [[] as number[], [] as string[]];
  const jobs = queue<number>(nats.name()).handle((job) => ran.push(job.body), {
    limits: rules,
    keyOptional: true,
  });
  const app = appOn(nats.connect({ onWarning: (text) => warnings.push(text) }), jobs);
  const drainUntil = (isMet: () => boolean) => until("the drains are done", () => app.drain().then(isMet));
  return { app, jobs, ran, warnings, drainUntil, stream: `EDDY_JOBS_${jobs.name}` };
}

async function limitMessages(stream: string, room: number) {
  const { config, state } = await nats.operator.api<{ config: object; state: { messages: number } }>(
    `STREAM.INFO.${stream}`,
  );
  await nats.operator.api(`STREAM.UPDATE.${stream}`, { ...config, max_msgs: state.messages + room });
}

test.each(["running", "cancelled"])(
  "a worker that froze during its claim leaves a %s job to the worker that has it now",
  async (state) => {
    const other = await nats.open(nats.name(), {}, { rules });
    await put(other, ...ofKey(key, 2));
    const [frozen, thawed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    let [ackSubject, skippedMs] = ["", 0];
    const openWebSocket = (url: string) => {
      const socket = gated(async (text) => {
        if (ackSubject === "" || !text.includes(".job.")) return;
        frozen.resolve();
        await thawed.promise;
      })(url);
      socket.addEventListener("message", ({ data }) => {
        ackSubject ||= /\$JS\.ACK\.\S+/.exec(new TextDecoder().decode(data))?.[0] ?? "";
      });
      return socket;
    };
    const broker = nats.connect({
      openWebSocket,
      now: () => performance.now() + skippedMs,
      pingEveryMs: 60_000,
    });
    const slow = broker.queue(other.name, { ...LONG, requestTimeoutMs: 10 * LONG.leaseMs, rules });
    await slow.open();
    const claiming = until("it has pulled the job", () => take(slow, 1).then(() => ackSubject !== ""));
    await frozen.promise;
    await nats.operator.publish(ackSubject, "-NAK");
    const held = await next(other);
    if (state === "cancelled") await other.cancel!("a1");
    skippedMs = LONG.leaseMs;
    thawed.resolve();
    await claiming;
    await broker.close();

    expect(await take(other)).toEqual([]);
    expect(await other.find!("a2")).toMatchObject({ state: "ready" });
    expect(await settle(other, held, ACK)).toEqual(["done"]);
    expect(ids(await next(other))).toEqual(["a2"]);
  },
);

test("a job that ends while a claim has its repeated delivery does not run again", async () => {
  const late = [];
  let [ackSubject, delays] = ["", ""];
  const openWebSocket = (url) => {
    const socket = new WebSocket(url);
    const send = socket.send.bind(socket);
    socket.send = (data) => {
      const frame = Buffer.from(data);
      if (delays && frame.includes(delays)) late.push(() => send(frame));
      else send(frame);
    };
    socket.addEventListener("message", ({ data }) => {
      const [subject] = /\$JS\.ACK\.\S+/.exec(new TextDecoder().decode(data)) ?? [];
      ackSubject ||= subject ?? "";
    });
    return socket;
  };
  const producer = await nats.open(nats.name());
  const worker = await nats.open(producer.name, { openWebSocket }, { requestTimeoutMs: 60_000 });
  await put(producer, ...ofKey("a", 1));
  const held = await next(worker);
  await nats.operator.nc.request(ackSubject, "-NAK");
  await put(producer, ...ofKey("b", 1));
  delays = `.job.${toToken("b1")}.`;
  const claiming = next(worker, 2);
  await until("the claim reads the other job's record", () => late.length > 0);
  await settle(worker, held, ACK);
  delays = "";
  for (const send of late) send();
  expect(ids(await claiming)).toEqual(["b1"]);
});

/** Returns a queue whose producer has died before its job got a turn. */
async function withStuckKey() {
  const client = new DyingClient();
  const dying = await nats.open(nats.name(), { openWebSocket: client.openWebSocket }, { rules });
  client.writesLeft = 1;
  expect(await client.survives(put(dying, ...ofKey(key, 1)))).toBe(false);
  return dying.name;
}

test.each([1_000, 1_100])("a worker frees a stuck key although a read takes %d of 3,000 ms", async (ms) => {
  const openWebSocket = gated((text) => Bun.sleep(text.includes(".keys.*.line") ? ms : 0));
  const worker = await nats.open(await withStuckKey(), { openWebSocket }, { requestTimeoutMs: 3_000 });
  expect(ids(await next(worker))).toEqual(["a1"]);
});

test("a worker looks for stuck keys again after a read has failed", async () => {
  let [hasPulled, failures, skippedMs] = [false, 0, 0];
  const isLost = (subject: string) => {
    hasPulled ||= subject.includes("MSG.NEXT");
    return hasPulled && subject.includes("MSG.GET.EDDY_JOBS") && failures++ === 0;
  };
  const openWebSocket = losing(isLost, { error: { code: 500, err_code: 10051, description: "failed" } });
  const worker = await nats.open(await withStuckKey(), {
    openWebSocket,
    now: () => performance.now() + skippedMs,
  });
  expect([await take(worker), failures]).toEqual([[], 1]);
  skippedMs = 5_000;
  expect(ids(await next(worker))).toEqual(["a1"]);
});

test("a key goes on although the report of its retry was lost", async () => {
  const other = await nats.open(nats.name(), {}, { rules });
  await put(other, ...ofKey(key, 2));
  const held = await next(other);
  const worker = await nats.open(other.name, { openWebSocket: deaf });
  expect(await take(worker)).toEqual([]);
  await settle(other, held, { kind: "retry", delayMs: 1 });
  expect(ids(await next(worker))).toEqual(["a1"]);
});

test("a key goes on after its stream was purged", async () => {
  const { app, jobs, ran, drainUntil, stream } = orderedApp();
  for (const body of [1, 2]) await app.enqueue(jobs, body, { key });
  await nats.operator.api(`STREAM.PURGE.${stream}`);
  for (const body of [3, 4]) await app.enqueue(jobs, body, { key });
  await drainUntil(() => ran.length >= 2);
  expect(ran).toEqual([3, 4]);
});

test("a job that was running when its stream was deleted does not replace the latest one", async () => {
  const { app, jobs, ran, drainUntil, stream } = orderedApp();
  const options = { id: "same", unique: "latest" } as const;
  for (const body of [1, 2, 3, 4]) await app.enqueue(jobs, body, options);
  await next(await nats.open(jobs.name));
  await nats.operator.api(`STREAM.DELETE.${stream}`);
  await appOn(nats.connect()).enqueue(jobs, 5, options);
  expect(await app.counts(jobs)).toMatchObject({ ready: 1 });
  await drainUntil(() => ran.length > 0);
  expect(ran).toEqual([5]);
});

test("in a full stream, each ack makes room for the key's next job", async () => {
  const { app, jobs, ran, drainUntil, stream } = orderedApp();
  await app.drain();
  for (const body of [1, 2, 3]) await app.enqueue(jobs, body, { key });
  await limitMessages(stream, 0);
  await drainUntil(() => ran.length >= 3);
  expect(ran).toEqual([1, 2, 3]);
});

test("a stream that is full of waiting jobs causes a warning, and its keys go on once it has room", async () => {
  const { app, jobs, ran, warnings, drainUntil, stream } = orderedApp();
  await app.drain();
  await limitMessages(stream, 3);
  await app.enqueueMany(
    jobs,
    [1, 2, 3].map((body) => ({ body, key })),
  );
  expect(warnings.join()).toContain("cannot take their key's turn");
  await limitMessages(stream, 1);
  await drainUntil(() => ran.length >= 3);
  expect(ran).toEqual([1, 2, 3]);
});
