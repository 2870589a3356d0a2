/** Each check notices its fault, in a broker that was given that fault. */
import { expect, test } from "bun:test";
import { take } from "../../adapters/conformance/steps.ts";
import { MemoryBroker } from "../../adapters/memory.ts";
import type { BrokerQueue } from "../../src/broker.ts";
import { scratchName } from "../../src/diagnostics.ts";
import { checksWith, examine, expectProblems, platform, queueWithJobs } from "./examine.ts";

type Fault = (queue: Required<BrokerQueue>) => Partial<BrokerQueue>;

function brokerWith(fault: Fault = () => ({})) {
  const broker = new MemoryBroker({ now: Date.now });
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

const FAULTS: [string, Fault, RegExp][] = [
  [
    "bytes that are stored as text",
    (q) => ({
      enqueue: (id, jobs) =>
        q.enqueue(
          id,
          jobs.map((job) => ({ ...job, body: asText(job.body) })),
        ),
    }),
    /^failed round-trip: Only 2 of 3/,
  ],
  [
    "an enqueue that counts twice",
    (q) => ({ enqueue: (_, jobs) => q.enqueue(crypto.randomUUID(), jobs) }),
    /^failed repeats: .* added 2 jobs/,
  ],
  ["cached renewals", (q) => ({ renew: cached(q.renew) }), /^failed renewals: .*no cache/],
  ["a cached pause", (q) => ({ pause: cached(q.pause) }), /^failed pause: .*after a pause.*no cache/],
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
    /^failed dead-letters: A search found 0 of 8/,
  ],
  [
    "a foreign error, without showing its text",
    () => ({ renew: () => Promise.reject(new TypeError("password")) }),
    /^failed renewals: The broker threw an unexpected TypeError\. Check/,
  ],
];

test.each(FAULTS)("finds %s, and cleans up", async (_, fault, problem) => {
  const broker = brokerWith(fault);
  expectProblems(await examine(broker), problem);
  expect(await broker.queues()).toEqual([]);
});

test("says why old jobs wait", async () => {
  const broker = brokerWith();
  const declared = ["idle", "paused", "busy"];
  await queueWithJobs(broker, "idle");
  await (await queueWithJobs(broker, "paused")).pause?.();
  await take(await queueWithJobs(broker, "busy"), 1);
  await queueWithJobs(broker, "renamed");
  expectProblems(await examine(broker, { declared }));
  expectProblems(
    await examine(broker, { declared, platform: { ...platform, wallNow: () => Date.now() + 3_600_000 } }),
    /Queue idle: 2 ready.*60 minutes ago\. Start a worker/,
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
  expect(checksWith("skipped", findings)).toEqual(["dead-letters", "wake-ups", "pause"]);
  expect(await broker.queues()).toEqual([]);
});

test("creates no queue in a broker that could not delete it", async () => {
  const broker = brokerWith();
  Object.assign(broker, { diagnostics: undefined });
  expect(checksWith("skipped", await examine(broker))).toContain("round-trip");
  expect(await broker.queues()).toEqual([]);
});
