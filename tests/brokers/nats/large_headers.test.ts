/** The server refuses headers of 64 kB. New work is refused at once, and stored work still comes to its end. */
import { expect, test } from "bun:test";
import { job } from "../../../adapters/conformance/steps.ts";
import { createJobs, every, PermanentError, queue, schedules } from "../../../runtimes/app/mod.ts";
import { TooLargeError } from "../../../src/errors.ts";
import { LONG, natsForFile } from "../../support/nats_fixture.ts";
import { until } from "../../support/until.ts";

const nats = natsForFile(undefined, { maxPayload: 1_048_576 });

const headersOf = (count, length) =>
  Object.fromEntries(Array.from({ length: count }, (_, n) => [`h${1_000 + n}`, "v".repeat(length)]));
const OF_63_KB = headersOf(16, 3_930);
/** Within the limit of all brokers, but with its separators too much for NATS. */
const OF_68_KB = headersOf(1_000, 59);

function appOn(queues, more = {}) {
  const jobs = createJobs({ broker: nats.server.url, queues, schedules: schedules(), log() {}, ...more });
  return { jobs, [Symbol.asyncDispose]: () => jobs.close() };
}

/** Stores a job as an earlier release did, which had no limit for its headers. */
async function stored(name, headers, more = {}) {
  const handle = nats.connect().queue(name, LONG);
  await handle.open();
  await handle.enqueue("request", [job("j", { body: "null", headers, ...more })]);
  return handle;
}

test("an enqueue refuses headers that leave no room for a dead letter's", async () => {
  const work = queue(nats.name()).handle(() => {});
  await using app = appOn([work]);
  await expect(app.jobs.enqueue(work, 1, { headers: OF_63_KB })).rejects.toThrow(TooLargeError);
  await app.jobs.enqueue(work, 1, { headers: headersOf(14, 4_000) });
  expect(await app.jobs.counts(work)).toMatchObject({ ready: 1 });
});

test.each(["job", "run"])("%s.enqueue throws for such headers", async (kind) => {
  const next = queue(nats.name()).handle(() => {});
  const errors = [];
  const call = async (caller) => {
    await caller.enqueue(next, 1, { headers: OF_68_KB }).catch((error) => errors.push(error.message));
  };
  const work = kind === "job" ? queue(nats.name()).handle(call) : queue(nats.name()).workflow(call);
  await using app = appOn([work, next]);
  await app.jobs.enqueue(work, 1);
  expect(await app.jobs.drain()).toMatchObject({ acked: 1 });
  expect(errors).toEqual([expect.stringContaining("its headers take")]);
});

test.each([
  ["headers", null, OF_63_KB],
  ["body and headers together", "x".repeat(1_030_000), headersOf(3, 4_000)],
])("schedules.set refuses a job with too large %s", async (_, body, headers) => {
  const work = queue(nats.name()).handle(() => {});
  await using app = appOn([work]);
  const setting = app.jobs.schedules.set(every("large", "1h", work, body, { headers }));
  await expect(setting).rejects.toThrow(TooLargeError);
  expect(await app.jobs.schedules.list(work)).toEqual([]);
});

test("a declared schedule that the server refuses is reported, and holds up no other", async () => {
  let ran = 0;
  const errors = [];
  const work = queue(nats.name()).handle(() => void ran++);
  await using app = appOn([work], {
    schedules: [every("bad", "1s", work, null, { headers: OF_68_KB }), every("good", "1s", work, null)],
    onError: (error, { kind, id }) => void errors.push([error.name, kind, id]),
  });
  await app.jobs.start();
  await until("the good schedule has run three times", () => ran >= 3);
  expect(errors).toEqual([["TooLargeError", "schedule", "bad"]]);
});

test.each([
  ["with", true],
  ["without", false],
])("a stored job %s an id and 63 kB of headers becomes a dead letter, and keeps them", async (_, dedupe) => {
  const work = queue(nats.name()).handle(() => {
    throw new PermanentError("失敗".repeat(500));
  });
  const handle = await stored(work.name, OF_63_KB, { dedupe });
  await using app = appOn([work]);
  await app.jobs.drain();
  const [dead] = await handle.peek("dead", 1);
  expect(dead.headers).toEqual(OF_63_KB);
  expect(dead.error).toContain("失敗".repeat(100));
  expect(await app.jobs.redrive(work)).toMatchObject({ redriven: 1 });
});

test("a dead letter whose headers leave no room for its error says that some are missing", async () => {
  const work = queue(nats.name()).handle(() => {
    throw new PermanentError("Refused");
  });
  const handle = await stored(work.name, { ...headersOf(16, 4_000), last: "v".repeat(1_250) });
  await using app = appOn([work]);
  await app.jobs.drain();
  const [dead] = await handle.peek("dead", 1);
  expect(Object.keys(dead.headers)).toHaveLength(16);
  expect(dead.error).toMatch(/^Headers were left out.*Refused/);
});

test("a verdict's follow-up that can never fit becomes a dead letter, and the others are added", async () => {
  const name = nats.name();
  const handle = await stored(name, {});
  const { deliveries } = await handle.claim({ leaseId: "lease", max: 1, maxBytes: 1e6, waitMs: 1_000 });
  const jobs = [job("large", { headers: OF_63_KB }), job("unfit", { headers: OF_68_KB }), job("small")];
  const enqueue = jobs.map((one) => ({ queue: name, job: one, dedupeWindowMs: 60_000 }));
  const verdict = { kind: "ack", enqueue };
  expect(await handle.settle([{ delivery: deliveries[0], verdict }])).toEqual(["done"]);
  expect((await handle.peek("ready", 9)).map(({ id }) => id)).toEqual(["large", "small"]);
  expect(await handle.peek("dead", 9)).toMatchObject([
    { id: "unfit", body: jobs[1].body, error: expect.stringContaining("its headers take") },
  ]);
});
