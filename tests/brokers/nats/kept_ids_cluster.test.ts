// needs: nats, redis
import { afterAll, beforeAll, expect, test } from "bun:test";
import { job } from "../../../adapters/conformance/steps.ts";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { queue } from "../../../runtimes/app/mod.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { NatsCluster } from "../../support/nats_cluster.ts";
import { forgetMessageIds } from "../../support/nats_state.ts";
import { Operator } from "../../support/nats_tap.ts";
import { until } from "../../support/until.ts";
import { WebSocketProxy } from "../../support/ws_proxy.ts";
import { appOn, insist } from "./keys/apps.ts";

const TIMEOUT_MS = 300_000;
const stack = new AsyncDisposableStack();
let urls: string[];
let operator: Operator;
beforeAll(async () => {
  ({ urls } = stack.adopt(await NatsCluster.start(), (one) => one.stop()));
  operator = stack.adopt(await Operator.connect(urls[0]), (one) => one.close());
}, TIMEOUT_MS);
afterAll(() => stack.disposeAsync());

/** Returns an app whose queue has the dead letter "a". */
async function withDeadLetter(name, broker = new NatsBroker({ url: urls })) {
  const work = queue(name).handle((job) => job.deadLetter("as planned"));
  const jobs = stack.adopt(appOn(broker, work), (one) => one.close());
  const enqueue = () => insist(() => jobs.enqueue(work, 1, { id: "a" }));
  await enqueue();
  await until("the job has failed", async () => {
    await insist(() => jobs.drain());
    return (await insist(() => jobs.find(work, "a")))?.state === "dead";
  });
  return { jobs, work, enqueue };
}

test(
  "a kept id stays taken if a cluster reports its job's message as missing",
  async () => {
    const jobs = stack.adopt(appOn(new NatsBroker({ url: urls })), (one) => one.close());
    const enqueue = () => insist(() => jobs.enqueue(queue("mails", { dedupeWindow: 100 }), 1, { id: "a" }));
    await enqueue();
    // A purge stands for a node that lacks the message. Then the server forgets the id.
    await operator.api("STREAM.PURGE.EDDY_JOBS_mails");
    await Bun.sleep(1_000);
    expect(await enqueue()).toMatchObject({ duplicate: true });
  },
  TIMEOUT_MS,
);

test(
  "a kept id stays taken if a cluster reports its dead letter as missing",
  async () => {
    const { enqueue } = await withDeadLetter("hidden");
    await operator.api("STREAM.PURGE.EDDY_DEAD_hidden");
    await forgetMessageIds({ operator }, "hidden");
    expect(await enqueue()).toMatchObject({ duplicate: true });
  },
  TIMEOUT_MS,
);

test(
  "a run's successor stays out if a cluster reports the message of a job with its id as missing",
  async () => {
    const broker = new NatsBroker({ url: urls });
    const jobs = stack.adopt(appOn(broker), (one) => one.close());
    await insist(() => jobs.enqueue(queue("runs"), 1, { id: "a" }));
    await operator.api("STREAM.PURGE.EDDY_JOBS_runs");
    // Only a sender that has lost a race gets this far, so the test makes its call.
    const port = broker.queue("runs", { leaseMs: 30_000, requestTimeoutMs: 30_000, dedupeWindowMs: 120_000 });
    await insist(() => port.open());
    const next = { ...job("a"), dedupe: true, replacesDone: { doneAt: 0 } };
    expect(await insist(() => port.enqueue("late-sender", [next]))).toMatchObject([{ duplicate: true }]);
  },
  TIMEOUT_MS,
);

test(
  "an enqueue that outlasts the window stores one job for each id",
  async () => {
    const proxy = stack.adopt(await WebSocketProxy.start(Number(new URL(urls[0]).port)), (one) => one.stop());
    const work = queue("twins", { dedupeWindow: 100 }).handle(() => {}, {
      limits: { perKey: { ordered: true } },
    });
    const jobs = stack.adopt(appOn(new NatsBroker({ url: proxy.url }), work), (one) => one.close());
    await insist(() => jobs.drain());
    proxy.delay(50, 50);
    // A cluster gets the jobs of an ordered key one by one.
    const twins = Array(12).fill({ body: 1, id: "a", key: "k" });
    await insist(() => jobs.enqueueMany(work, twins));
    expect(await insist(() => jobs.counts(work))).toMatchObject({ ready: 1 });
  },
  TIMEOUT_MS,
);

test.each([
  ["clear", (jobs, work) => jobs.clear(work, { state: "failed" })],
  ["cancel", (jobs, work) => jobs.cancel(work, "a")],
  ["delete", (jobs, work) => jobs.delete(work, "a")],
])(
  "%s treats a dead letter's id as on Redis",
  async (name, remove) => {
    const redis = stack.adopt(await startRedisOverHttp(), (one) => one.stop());
    async function afterRemoval({ jobs, work, enqueue }) {
      await insist(() => remove(jobs, work));
      return enqueue();
    }
    const expected = await afterRemoval(await withDeadLetter(name, redis.connect()));
    expect(await afterRemoval(await withDeadLetter(name))).toEqual(expected);
  },
  TIMEOUT_MS,
);
