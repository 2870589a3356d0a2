// needs: redis, nats
/** What the note of the last drain costs, and that a drain does without it. */
import { afterAll, afterEach, expect, setSystemTime, test } from "bun:test";
import { NatsBroker } from "../../adapters/nats/mod.ts";
import { createJobs, queue } from "../../runtimes/app/mod.ts";
import { eventually } from "../support/eventually.ts";
import { startRedisOverHttp } from "../support/gateway.ts";
import { startNats } from "../support/nats_server.ts";

const DENYING = 'permissions { publish { deny: "eddy.jobs.*.state.drain" } }';
const users = `authorization { users: [{ user: all, password: p }, { user: old, password: p, ${DENYING} }] }`;
const [redis, nats] = await Promise.all([startRedisOverHttp(), startNats({ config: users })]);
afterAll(() => Promise.all([redis.stop(), nats.stop()]));
afterEach(() => setSystemTime());

const natsAs = (user: string) => () => new NatsBroker({ url: nats.url, user, password: "p" });
const BROKERS = {
  redis: () => redis.connect(),
  nats: natsAs("all"),
};

let names = 0;

function appOn(broker, more = {}) {
  const queues = [1, 2, 3].map(() => queue(`q${++names}`).handle(() => {}));
  const jobs = createJobs({ queues, broker, log() {}, ...more });
  const dashboard = jobs.dashboard({ authorize: () => true });
  async function reports() {
    const reply = await (await dashboard(new Request("http://localhost/v1/queues"))).json();
    return queues.map(({ name }) => reply.queues.find((one) => one.queue === name));
  }
  const lastDrain = async () => (await reports())[2].lastDrain;
  const causes = async () => (await reports()).map(({ diagnosis }) => diagnosis?.cause);
  return { jobs, queues, mails: queues[2], lastDrain, causes, [Symbol.asyncDispose]: () => jobs.close() };
}

test.each(Object.keys(BROKERS))("idle crons on %s write once in five minutes", async (kind) => {
  await using app = appOn(BROKERS[kind]);
  const { jobs, mails, lastDrain } = app;
  await jobs.scheduled();
  const first = await lastDrain();
  expect(first.report).toMatchObject({ jobs: 0, stopped: "empty" });
  for (const minutes of [1, 4.9]) {
    setSystemTime(first.at + minutes * 60_000);
    await jobs.scheduled();
    expect(await lastDrain()).toEqual(first);
  }
  setSystemTime(first.at + 300_000);
  await jobs.scheduled();
  expect((await lastDrain()).at).toBe(first.at + 300_000);

  setSystemTime(first.at + 301_000);
  await jobs.enqueue(mails, 1);
  await jobs.scheduled();
  expect((await lastDrain()).report).toMatchObject({ jobs: 1, stopped: "empty" });
});

test.each([
  ["history: false", BROKERS.redis, { history: false }],
  ["a user who may not write the note", natsAs("old"), {}],
])("with %s, drains work and leave none", async (_, broker, more) => {
  await using app = appOn(broker, more);
  await app.jobs.drain();
  await app.jobs.enqueue(app.mails, 1);
  expect([(await app.jobs.drain()).acked, await app.lastDrain()]).toEqual([1, undefined]);
});

async function failAMinuteAgo(jobs, more = {}) {
  setSystemTime(Date.now() - 60_000);
  await expect(jobs.drain({ budget: { maxRequests: 30, requestsPerJob: 40 }, ...more })).rejects.toThrow();
  setSystemTime();
}

test.each(["redis", "nats"])("a worker on %s ends the alarm of the cron that it replaces", async (kind) => {
  await using app = appOn(BROKERS[kind]);
  await app.jobs.enqueue(app.mails, 1);
  await failAMinuteAgo(app.jobs);
  expect(await app.causes()).toEqual(Array(3).fill("drain-failed"));
  const worker = await app.jobs.start();
  await eventually(
    () => app.jobs.counts(app.mails),
    ({ ready, running }) => ready + running === 0,
  );
  await worker.stop();
  expect(await app.causes()).toEqual([undefined, undefined, undefined]);
});

test.each(["redis", "nats"])("one cron on %s does not hide that another fails", async (kind) => {
  await using app = appOn(BROKERS[kind]);
  const { jobs, queues, mails } = app;
  await jobs.enqueue(mails, 1);
  await failAMinuteAgo(jobs, { queues: [mails.name] });
  await jobs.enqueue(queues[0], 1);
  await jobs.drain({ queues: [queues[0].name] });
  expect(await app.causes()).toEqual([undefined, undefined, "drain-failed"]);
});

test.each(["redis", "nats"])("a drain on %s that fails for a new reason says so at once", async (kind) => {
  await using app = appOn(BROKERS[kind]);
  await app.jobs.enqueue(app.mails, 1);
  for (const maxRequests of [30, 31]) {
    await expect(app.jobs.drain({ budget: { maxRequests, requestsPerJob: 40 } })).rejects.toThrow();
    expect((await app.lastDrain()).error).toContain(`maxRequests is ${maxRequests}`);
  }
  await app.jobs.drain();
  expect(await app.causes()).toEqual([undefined, undefined, undefined]);
});
