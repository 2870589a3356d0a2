/** With a URL that has no parameter, ids keep out the same jobs as on other brokers. */
import { afterEach, expect, test } from "bun:test";
import { createJobs, jobFor, PermanentError, queue } from "../../../runtimes/app/mod.ts";
import { createClient } from "../../../src/http/clients/client.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { forgetMessageIds } from "../../support/nats_state.ts";
import { defineWorker } from "../../support/parts.ts";
import { eddy } from "../../surfaces/cli/process.ts";
import { openApp } from "../../surfaces/http/fixture.ts";

const nats = natsForFile();
const apps = [];
const closeApps = () => Promise.all(apps.splice(0).map((app) => app.close()));
afterEach(closeApps);

function appOf(queues, more = {}) {
  apps.push(createJobs({ broker: nats.server.url, queues, log() {}, ...more }));
  return apps.at(-1);
}

/** Enqueues a job with the id "a". */
async function isDuplicate(jobs, to, options = {}): Promise<boolean> {
  return (await jobs.enqueue(to, null, { id: "a", ...options })).duplicate;
}

test("webhooks that come again after a restart of the server run once", async () => {
  const hooks = queue(nats.name(), { dedupeWindow: "24h" }).handle(() => {});
  const events = Array.from({ length: 20 }, (_, n) => ({ body: n, id: `event-${n}` }));
  const before = appOf([hooks]);
  await before.enqueueMany(hooks, events);
  expect(await before.drain()).toMatchObject({ acked: 20 });
  await closeApps();
  await nats.server.shutDown();
  await nats.kill();

  const after = appOf([hooks]);
  expect(await after.enqueueMany(hooks, events)).toEqual(events.map(({ id }) => ({ id, duplicate: true })));
  expect(await after.drain()).toMatchObject({ jobs: 0 });
});

test("a job that waits beyond the window keeps its id", async () => {
  const work = queue(nats.name(), { dedupeWindow: 100 }).handle(() => {});
  const jobs = appOf([work]);
  await isDuplicate(jobs, work);
  await forgetMessageIds(nats, work.name);
  expect(await isDuplicate(jobs, work)).toBe(true);
  expect(await jobs.drain()).toMatchObject({ jobs: 1 });
});

test("a job that retries beyond the window keeps its id", async () => {
  const work = queue(nats.name(), { dedupeWindow: 100 }).handle((job) => job.retry({ delay: "1h" }));
  const jobs = appOf([work]);
  await isDuplicate(jobs, work);
  await jobs.drain();
  await forgetMessageIds(nats, work.name);
  expect(await isDuplicate(jobs, work)).toBe(true);
  expect(await jobs.counts(work)).toMatchObject({ ready: 0, delayed: 1 });
});

test.each([
  ["a slow job", {}],
  ["a reminder", { delay: "1h" }],
])("the window of %s begins at its end", async (_, options) => {
  const name = nats.name();
  const work = queue(name).handle(() => forgetMessageIds(nats, name));
  const jobs = appOf([work]);
  await isDuplicate(jobs, work, options);
  await jobs.runNow(work, "a");
  expect(await jobs.drain()).toMatchObject({ acked: 1 });
  expect(await isDuplicate(jobs, work)).toBe(true);
});

test("clear frees an id", async () => {
  const work = queue(nats.name()).handle(() => {});
  const jobs = appOf([work]);
  await isDuplicate(jobs, work);
  expect(await jobs.clear(work, { state: "ready" })).toBe(1);
  expect(await isDuplicate(jobs, work)).toBe(false);
  expect(await jobs.drain()).toMatchObject({ acked: 1 });
});

test.each([
  ["is new", 0, "10m"],
  ["was debounced before", 1, "10m"],
  ["was debounced before, without a window", 1, 0],
])("a plain job that waits keeps out a debounced one, if their id %s", async (_, earlier, dedupeWindow) => {
  const work = queue(nats.name(), { dedupeWindow }).handle(() => {});
  const jobs = appOf([work]);
  if (earlier > 0) await isDuplicate(jobs, work, { unique: "untilStarted" });
  expect(await jobs.drain()).toMatchObject({ acked: earlier });
  expect(await isDuplicate(jobs, work)).toBe(false);
  expect(await isDuplicate(jobs, work, { unique: "untilStarted" })).toBe(true);
  expect(await jobs.drain()).toMatchObject({ acked: 1 });
});

const ID = { id: "a" };

async function runOnce(sender): Promise<void> {
  const jobs = appOf([sender]);
  await jobs.enqueue(sender, null);
  await jobs.drain();
}

/** Each adds a job with the id "a" to a queue. `kept_ids.test.ts` has the jobs that move in. */
const WAYS_IN = {
  "a follow-up": (to) => runOnce(queue(nats.name()).handle((job) => job.enqueue(to, null, ID))),
  "a workflow's job": (to) => runOnce(queue(nats.name()).workflow((run) => run.enqueue(to, null, ID))),
  async "a group's last job"(to) {
    const members = queue(nats.name()).handle(() => {});
    const jobs = appOf([members]);
    await jobs.enqueueMany(members, [{ body: null }], { whenDone: jobFor(to, null, ID) });
    await jobs.drain();
  },
  "a job from the HTTP client"(to) {
    const api = openApp({ broker: nats.connect(), definition: defineWorker({ queues: [to] }) });
    const fetch = async (url, init) => api.request(url, init);
    return createClient({ url: "http://127.0.0.1", fetch }).enqueue(to.name, null, ID);
  },
  "a job from the command line": (to) =>
    eddy(["enqueue", to.name, "1", "--id", "a"], { env: { EDDY_BROKER: nats.server.url } }),
  async "a redriven dead letter"(to) {
    const jobs = appOf([queue(to.name).handle(() => Promise.reject(new PermanentError("as planned")))]);
    await jobs.enqueue(to, null, ID);
    await jobs.drain();
    await jobs.redrive(to);
  },
};

test.each(Object.keys(WAYS_IN))("%s keeps its id while it waits, and after its end", async (kind) => {
  const work = queue(nats.name()).handle(() => {});
  await WAYS_IN[kind](work);
  const jobs = appOf([work]);
  await forgetMessageIds(nats, work.name);
  expect(await isDuplicate(jobs, work)).toBe(true);
  expect(await jobs.drain()).toMatchObject({ acked: 1 });
  expect(await isDuplicate(jobs, work)).toBe(true);
});

test.each([
  ["in the URL", () => `${nats.server.url}?keepIds=true`],
  ["in code", () => () => nats.connect({ keepIds: true })],
])("keepIds may be true %s", async (_, brokerOf) => {
  const warnings = [];
  const log = (level, text) => void (level === "warn" && warnings.push(text));
  const work = queue(nats.name()).handle(() => {});
  const jobs = appOf([work], { broker: brokerOf(), log });
  expect(await isDuplicate(jobs, work)).toBe(false);
  await forgetMessageIds(nats, work.name);
  expect(await isDuplicate(jobs, work)).toBe(true);
  expect(warnings).toEqual([]);
});
