/** Lookups in a queue that has too many jobs to search. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { job } from "../../../adapters/conformance/steps.ts";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { createJobs, every, jobFor, PermanentError, queue, schedules } from "../../../runtimes/app/mod.ts";
import { toDueJob } from "../../../src/schedules/entry.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { fill } from "./metered_app.ts";

const nats = natsForFile();
const mails = queue("mails");
const apps = [];
afterAll(() => Promise.all(apps.map((app) => app.close())));

/** Returns an app on a new connection. */
function appOf(more = {}) {
  const broker = () => new NatsBroker({ url: nats.server.url });
  apps.push(createJobs({ broker, log() {}, ...more }));
  return apps.at(-1);
}

/** Returns the ids of the jobs that were stored after this sequence. */
async function idsAfter(sequence) {
  const ids = new Set();
  for (let seq = sequence + 1; ; seq += 1) {
    const { message } = await nats.operator.api("STREAM.MSG.GET.EDDY_JOBS_mails", { seq, next_by_subj: ">" });
    if (message === undefined) return [...ids];
    seq = message.seq;
    const id = /(?<=Eddy-Id: |Nats-Msg-Id: id:)\S+/.exec(atob(message.hdrs ?? ""))?.[0];
    if (!message.subject.includes(".state.")) ids.add(id ?? `seq:${seq}`);
  }
}

beforeAll(async () => {
  await fill(appOf(), mails, 10_100, (body) => ({ body }));
}, 120_000);

test.each([
  ["cancel", "trial:ada@example.com"],
  ["find", "trial:ada@example.com"],
  ["cancel", `order:${crypto.randomUUID()}`],
  ["cancel", "0190b6a4-5f3e-7c1a-9d2b-3e4f5a6b7c8d"],
])("%s of the unused id %s returns undefined", async (verb, id) => {
  expect(await appOf()[verb](mails, id)).toBeUndefined();
});

test("retryNow finds a retry behind too many jobs to search", async () => {
  const calls = queue("calls").handle(() => Promise.reject(new Error("Status 503")), {
    backoff: () => 3_600_000,
  });
  const worker = appOf({ queues: [calls] });
  await worker.enqueue(calls, "");
  await worker.drain();
  await fill(worker, calls, 10_100, (body) => ({ body }));
  expect(await appOf().retryNow(calls)).toEqual({ changed: 1, refused: [] });
  expect(await worker.counts(calls)).toMatchObject({ ready: 10_101, delayed: 0 });
}, 120_000);

test("a random UUID is found by its record, and the error for an unused one names a prefix", async () => {
  const id = crypto.randomUUID();
  await appOf().enqueue(mails, "", { id });
  expect(await appOf().cancel(mails, id)).toBe("ready");
  const error = await appOf()
    .cancel(mails, crypto.randomUUID())
    .catch((error) => error);
  expect(error.message).toMatch(/too many to search.*index: true.*give such ids a prefix/);
});

test("jobs are found by each kind of id that Eddy makes", async () => {
  const plain = queue("plain").handle((job) => job.enqueue(mails, "follow-up"));
  const failing = queue("failing").handle(() => {
    throw new PermanentError("as planned");
  });
  const flow = queue("flow").workflow((run) => run.enqueue(mails, "of a run"));
  const jobs = appOf({ queues: [plain, failing, flow], onFailure: mails, schedules: schedules() });
  const { state } = await nats.operator.api("STREAM.INFO.EDDY_JOBS_mails");

  await jobs.enqueue(mails, "plain");
  await jobs.enqueue(mails, "keyed", { key: "a" });
  await jobs.enqueueRaw(mails, [{ body: "1" }, { body: "2" }], crypto.randomUUID());
  await jobs.enqueueRaw(mails, [{ body: "3" }], "again-12345");
  await nats.operator.publish("eddy.jobs.mails", "4");
  await (await nats.open("mails")).enqueue("tick", [toDueJob(job("", { name: "tick" }), Date.now())]);
  await jobs.enqueueMany(plain, [{ body: "" }], { whenDone: jobFor(mails, "whenDone") });
  await jobs.enqueue(failing, "");
  await jobs.enqueue(flow, "");
  await jobs.drain();
  await jobs.schedules.set(every("daily", "1 day", mails, "triggered"));
  await jobs.schedules.trigger(mails, "daily");

  const ids = await idsAfter(state.last_seq);
  expect(ids).toHaveLength(12);
  for (const id of ids) expect(await jobs.find(mails, id), id).toMatchObject({ id, state: "ready" });
});
