/** Tests the requests that an app sends to its objects on the free plan: shared enqueues, and watches. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { resolve } from "node:path";
import { eventually } from "../../support/eventually.ts";
import { Workerd } from "../../support/workerd.ts";
import type { Calls } from "./app_calls_worker.ts";

let workerd: Workerd;
beforeAll(async () => {
  workerd = await Workerd.start({
    entry: resolve(import.meta.dir, "app_calls_worker.ts"),
    objects: { EDDY_QUEUE: "Queues" },
    rules: { requests: 50, connections: 6, frozenClock: true },
  });
}, 60_000);
afterAll(() => workerd.stop());

const callsWhen = (queue: string, isWanted: (calls: Calls) => boolean) =>
  eventually(() => workerd.json<Calls>(`/calls/${queue}`), isWanted);
const hasReadAfterWatch = ({ verbs }: Calls) => /watchJob.*find/.test(verbs.join());
const isIdle = ({ open }: Calls) => open === 0;
const watchesOf = ({ verbs }: Calls) => verbs.filter((verb) => verb === "watchJob").length;

async function objectCalls(): Promise<number[]> {
  return (await workerd.records()).filter(({ kind }) => kind === "fetch").map((one) => one.objectCalls);
}

test("200 enqueues that are made together take one request", async () => {
  await workerd.records();
  const enqueued = await workerd.json<{ id: string }[]>("/many/many/200");
  expect(new Set(enqueued.map(({ id }) => id)).size).toBe(200);
  expect(await objectCalls()).toEqual([1]);
});

test("invocations that go on at the same moment each send their own request", async () => {
  await workerd.records();
  const answers = await Promise.all([1, 2, 3].map((n) => workerd.json<unknown[]>(`/together/together/${n}`)));
  expect(answers.map(({ length }) => length)).toEqual([1, 2, 3]);
  expect(await objectCalls()).toEqual([1, 1, 1]);
});

test("a shared connection closes after its last call, and a later call gets a new one", async () => {
  expect(await workerd.json<unknown>("/closing/closing")).toEqual({
    meanwhile: [false],
    errors: ["ResultTimeoutError", "InvalidOptionError"],
    brokers: 2,
    isFirstClosed: true,
  });
});

test("an object reports the end of a job that it runs itself", async () => {
  expect(await workerd.json<unknown>("/hear/hear")).toEqual({ isPolling: false, state: "done", requests: 2 });
}, 20_000);

test("a result takes one watch, which ends with it", async () => {
  await workerd.json("/enqueue/result");
  const result = workerd.json("/result/result");
  await callsWhen("result", hasReadAfterWatch);
  await workerd.json("/finish/result");
  expect(await result).toBe("finished");
  expect(watchesOf(await callsWhen("result", isIdle))).toBe(1);
}, 20_000);

test("a stream takes one watch for all changes of its job", async () => {
  await workerd.json("/enqueue/stream/3");
  const text = (await workerd.fetch("/stream/stream")).text();
  await callsWhen("stream", hasReadAfterWatch);
  await workerd.json("/finish/stream");
  expect(await text).toMatch(/line 2.*finished/s);
  expect(watchesOf(await callsWhen("stream", isIdle))).toBe(1);
}, 20_000);

test("the object ends a watch whose invocation has ended without closing it", async () => {
  expect(await workerd.json<boolean>("/leave/left")).toBe(false);
  expect(watchesOf(await callsWhen("left", isIdle))).toBe(1);
}, 20_000);

test("a result polls an object that does not know the verb", async () => {
  await workerd.json("/enqueue/earlier");
  const result = workerd.json("/result/earlier");
  await callsWhen("earlier", hasReadAfterWatch);
  await workerd.json("/finish/earlier");
  expect(await result).toBe("finished");
  expect(watchesOf(await callsWhen("earlier", isIdle))).toBe(1);
}, 20_000);

test("when the object restarts, the watcher is notified and has to poll", async () => {
  expect(await workerd.json<unknown>("/restart/restart")).toEqual({
    before: false,
    after: true,
    requests: 2,
  });
}, 20_000);
