/** Each check notices its fault, in a broker that was given that fault. */
import { expect, test } from "bun:test";
import { take } from "../../../../adapters/conformance/steps.ts";
import { MemoryBroker } from "../../../../adapters/memory.ts";
import { createJobs, jobFor, queue } from "../../../../runtimes/app/mod.ts";
import type { Broker, BrokerQueue, NewJob } from "../../../../src/broker.ts";
import { scratchName } from "../../../../src/diagnostics.ts";
import { CHECK_NAMES, type DoctorOptions, doctor } from "../../../../src/doctor/doctor.ts";
import { BrokerError, BrokerRefusedError } from "../../../../src/errors.ts";
import {
  ALL_CHECKS,
  checksWith,
  examine as examineWith,
  expectProblems,
  queueWithJobs,
  platform as real,
} from "./examine.ts";

type Fault = (queue: Required<BrokerQueue>) => Partial<BrokerQueue>;

/** The clock of the brokers and the doctor. A timer moves it, so nothing here waits. */
let nowMs = 0;
const platform = {
  ...real,
  now: () => nowMs,
  setTimer: (ms: number, fn: () => void) =>
    real.setTimer(0, () => {
      nowMs += ms;
      fn();
    }),
};
const examine = (broker: Broker, options: Partial<DoctorOptions> = {}) =>
  examineWith(broker, { platform, ...options });

function brokerWith(fault: Fault = () => ({})) {
  const broker = new MemoryBroker({ now: () => nowMs, wallNow: Date.now });
  const sound = broker.queue.bind(broker);
  broker.queue = (name, settings) => {
    const queue = sound(name, settings);
    return { ...queue, ...fault(queue as Required<BrokerQueue>) };
  };
  return broker;
}

function cached<Args extends unknown[], Reply>(call: (...args: Args) => Reply) {
  const replies: Record<string, Reply> = {};
  return (...args: Args) => (replies[JSON.stringify(args)] ??= call(...args));
}

const asText = (body: string | Uint8Array) => Buffer.from(body).toString();

/** Returns a fault that changes each new job. */
function changing(change: (job: NewJob) => Partial<NewJob>): Fault {
  return (q) => ({
    enqueue: (id, jobs) =>
      q.enqueue(
        id,
        jobs.map((job) => ({ ...job, ...change(job) })),
      ),
  });
}

/** Returns a fault that rejects verdicts with a large text. */
function rejectingJournals(error: Error): Fault {
  return (q) => ({
    settle: (all) =>
      all.some(({ verdict }) => (verdict.saved?.length ?? 0) > 5_120) ? Promise.reject(error) : q.settle(all),
  });
}

/** Returns a fault by which each call takes this long, half of it on the way back. */
function slow(ms: number, fault: Fault = () => ({})): Fault {
  return (sound) => {
    const q = { ...sound, ...fault(sound) };
    const late =
      (method: (...args: never[]) => Promise<unknown>) =>
      (...args: never[]) => {
        nowMs += ms / 2;
        return method(...args).finally(() => (nowMs += ms / 2));
      };
    // The enqueues of a burst travel side by side.
    const enqueue: typeof q.enqueue = (id, jobs) =>
      (/^a\d+$/.test(jobs[0]!.id) && jobs.length === 1
        ? q.enqueue(id, jobs)
        : late(q.enqueue)(id as never, jobs as never)) as never;
    return {
      enqueue,
      claim: late(q.claim),
      settle: late(q.settle),
      renew: late(q.renew),
    } as Partial<BrokerQueue>;
  };
}

const FAULTS: [string, Fault, ...RegExp[]][] = [
  [
    "keys that are ignored",
    changing(() => ({ key: undefined })),
    /^failed keys: The broker ignored `key`/,
    /^failed order: The broker ignored an ordered `key`/,
  ],
  [
    "`unique` that is ignored",
    changing(() => ({ unique: undefined })),
    /^failed unique: The broker ignored `unique`/,
  ],
  ["delays that are ignored", changing(() => ({ delayMs: 0 })), /^failed delays: .*too early/],
  [
    "delays that never end",
    changing(({ delayMs }) => ({ delayMs: delayMs * 1e6 })),
    /^failed delays: .*not at all/,
  ],
  [
    "a script that overflows with a large journal",
    rejectingJournals(new BrokerError("memory", "settle", "registry overflow")),
    /^failed workflows: .*a run with 20 kB of journal sleep\. registry overflow/,
  ],
  [
    "a plan without room for journals, as a warning",
    rejectingJournals(new BrokerRefusedError("memory", "settle", "Raise the limit")),
    /^warning workflows: .*refused.*Raise the limit/,
  ],
  [
    "a journal that is cut",
    (q) => ({
      settle: (all) =>
        q.settle(
          all.map((one) => ({
            ...one,
            verdict: { ...one.verdict, ...(one.verdict.saved && { saved: "{}" }) },
          })),
        ),
    }),
    /^failed workflows: A run with 20 kB of journal could not sleep/,
  ],
  [
    "an enqueue of a burst that is dropped",
    (q) => ({ enqueue: async (id, jobs) => (jobs[0]?.id === "a101" ? [] : q.enqueue(id, jobs)) }),
    /^failed burst: .*lost or repeated/,
  ],
  ["cached renewals on a slow broker", slow(300, (q) => ({ renew: cached(q.renew) })), /^failed renewals/],
  [
    "bytes that are stored as text",
    changing(({ body }) => ({ body: asText(body) })),
    /^failed round-trip: Jobs did not come back unchanged \(the body of job2/,
  ],
  [
    "an enqueue that counts twice",
    (q) => ({ enqueue: (_, jobs) => q.enqueue(crypto.randomUUID(), jobs) }),
    /^failed repeats: .* did not count once/,
  ],
  ["cached renewals", (q) => ({ renew: cached(q.renew) }), /^failed renewals: .*no cache/],
  ["a cached pause", (q) => ({ pause: cached(q.pause) }), /^failed pause: .*after another pause.*no cache/],
  [
    "dead letters in the wrong order",
    (q) => ({ peek: (state, limit, more) => q.peek(state, limit, { search: more?.search }) }),
    /^failed dead-letters: .*newest/,
  ],
  [
    "a search that lowers non-ASCII letters on one side",
    (q) => ({
      peek: (state, n, more) =>
        q.peek(state, n, { newestFirst: more?.newestFirst, search: more?.search?.toLowerCase() }),
    }),
    /^failed dead-letters: .*a search: got \[\]/,
  ],
  [
    "a foreign error, without showing its text",
    () => ({ renew: () => Promise.reject(new TypeError("password")) }),
    /^failed renewals: The broker threw an unexpected TypeError\. Remove the cause/,
  ],
];

test.each(FAULTS)("finds %s, and cleans up", async (_, fault, ...problems) => {
  const broker = brokerWith(fault);
  expectProblems(await examine(broker), ...problems);
  expect(await broker.queues()).toEqual([]);
});

test("finds a rate that is ignored", async () => {
  const broker = brokerWith();
  const sound = broker.queue;
  broker.queue = (name, settings) => sound(name, { ...settings, rules: { perKey: settings.rules?.perKey } });
  expectProblems(await examine(broker), /^failed rates: .*did not keep to a queue's rate/);
});

test.each([0, 40, 150, 300, 700, 1_500])("a broker that replies after %i ms passes", async (ms) => {
  const broker = brokerWith(slow(ms));
  expect(checksWith("ok", await examine(broker))).toEqual(ALL_CHECKS);
});

test("a broker that is too slow for a check neither passes nor fails it", async () => {
  const findings = await examine(brokerWith(slow(5_000)));
  expectProblems(findings);
  expect(checksWith("skipped", findings)).toContain("delays");
});

test("checks of a broker whose claims never end leave requests for their clean-up", async () => {
  let requests = 0;
  const claim = async () => {
    requests += 1;
    return { deliveries: [], nextDueMs: 0 };
  };
  const broker = Object.defineProperty(
    brokerWith(() => ({ claim })),
    "requests",
    { get: () => requests },
  );
  const free = { ...platform, limits: { ...platform.limits, requests: 50 } };
  const { findings, cursor } = await doctor({ broker, platform: free });
  expectProblems(findings, /^failed round-trip: .*did not come to an end/);
  expect([requests, cursor, await broker.queues()]).toEqual([42, 1, []]);
});

test("says why old jobs wait", async () => {
  const broker = brokerWith();
  const queues = ["idle", "paused", "busy"].map((name) => queue(name).handle(() => {}));
  const definition = createJobs({ queues, history: false }).worker();
  await queueWithJobs(broker, "idle");
  await (await queueWithJobs(broker, "paused")).pause?.();
  await take(await queueWithJobs(broker, "busy"), 1);
  await queueWithJobs(broker, "renamed");
  expectProblems(await examine(broker, { definition }));
  expectProblems(
    await examine(broker, { definition, platform: { ...platform, wallNow: () => Date.now() + 3_600_000 } }),
    /Queue idle: 2 jobs ready, 1 h behind.*Start a worker/,
    /eddy resume paused/,
    /Queue busy.*Add workers/,
    /Queue renamed.*no handler/,
  );
});

test("keeps the scratch queue of a simultaneous run, and a user's queue with a similar name", async () => {
  const broker = brokerWith();
  const names = ["eddy-doctor-1", scratchName(Date.now(), 0.5)];
  for (const name of names) await queueWithJobs(broker, name);
  await examine(broker);
  expect(await broker.queues()).toEqual(names);
});

test("a stopped run skips its remaining checks, and cleans up", async () => {
  const stop = new AbortController();
  const broker = brokerWith((q) => ({ renew: (ids) => q.renew(ids).finally(() => stop.abort()) }));
  const findings = await examine(broker, { signal: stop.signal });
  expect(checksWith("skipped", findings)).toEqual(CHECK_NAMES.slice(2));
  expect(await broker.queues()).toEqual([]);
});

test("creates no queue in a broker that could not delete it", async () => {
  const broker = brokerWith();
  Object.assign(broker, { diagnostics: undefined });
  expect(checksWith("skipped", await examine(broker))).toContain("round-trip");
  expect(await broker.queues()).toEqual([]);
});

test("a group that a dead letter holds up is named", async () => {
  const rows = queue("rows").handle((job) => job.body === "bad" && job.deadLetter("unreadable"));
  const broker = brokerWith();
  const jobs = createJobs({ queues: [rows], broker: () => broker.connect(), log() {} });
  const whenDone = jobFor(rows, "summary");
  const members = [{ body: "bad" }, { body: "late", delay: "1d" }];
  await jobs.enqueueMany(rows, members, { id: "März", whenDone });
  await jobs.enqueueMany(rows, members, { id: "goes on", whenDone, onDead: "continue" });
  await jobs.enqueueMany(rows, members.slice(1), { id: "healthy", whenDone });
  await jobs.drain({ budget: { maxWait: 0 } });
  expectProblems(
    await examine(broker),
    /^warning groups: Queue rows: dead letters hold up the final job of group "März" \(1 of 2 members failed\)\. Fix/,
  );
  await jobs.close();
});
