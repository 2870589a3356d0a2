/** Tests that surveys never hide work: each is compared with plain claims, after random changes. */
import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { OUTLOOK_MS } from "../../../adapters/redis/scripts/delivery/survey.ts";
import type { BrokerQueue, Delivery, NewJob, QueueRules, Verdict } from "../../../src/broker.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { passRedisTime } from "../../support/redis_clock.ts";
import { LONG, redisForFile } from "../../support/redis_fixture.ts";
import { sized } from "../../support/sized.ts";

const redis = redisForFile();
const uuid = () => crypto.randomUUID();
const job = (more: Partial<NewJob> = {}): NewJob => ({
  id: uuid(),
  body: "{}",
  headers: {},
  priority: "normal",
  delayMs: 0,
  dedupe: false,
  ...more,
});
const claim = (queue: BrokerQueue) => queue.claim({ leaseId: uuid(), max: 100, waitMs: 0 });
/** Time passes in whole steps, and everything is due in the middle of one. So real time cannot interfere. */
const STEP_MS = 120_000;
const inSteps = (steps: number) => (steps + 0.5) * STEP_MS;

async function setUp(allRules: QueueRules[], digest = "a") {
  await redis.server.command("FLUSHALL");
  const asked = allRules.map((rules, at) => ({ name: `q${at}`, rules, digest, isSetUp: false }));
  const broker = redis.connect({ sources: { q0: { list: "foreign" } } });
  const queues: BrokerQueue[] = asked.map(({ name, rules }) => broker.queue(name, { ...LONG, rules }));
  for (const queue of queues) await queue.open();
  const survey = (more = {}) =>
    broker.survey(
      asked.map((one) => ({ ...one, ...more })),
      10_000,
    );
  const kinds = async (more = {}) => (await survey(more)).map(({ kind }) => kind);
  await survey({ isSetUp: true });
  return { broker, queues, first: queues[0] as BrokerQueue, survey, kinds };
}

async function settleAll(queue: BrokerQueue, verdict: (delivery: Delivery) => Verdict) {
  const { deliveries } = await claim(queue);
  await queue.settle(deliveries.map((delivery) => ({ delivery, verdict: verdict(delivery) })));
}

async function writeRecord(queue: BrokerQueue, name: string, dueInMs?: number) {
  const ifVersion = (await queue.readRecords?.({ kind: "named", names: [name] }))?.records[0]?.version;
  expect(
    await queue.writeRecords?.([{ name, ifVersion, version: `other:${uuid()}`, value: "x", dueInMs }], []),
  ).toBe(true);
}

const CHANGES: Record<string, (queue: BrokerQueue, n: number) => unknown> = {
  enqueue: (queue, n) =>
    queue.enqueue(uuid(), [job({ priority: (["high", "normal", "low"] as const)[n] ?? "low" })]),
  keyed: (queue) => queue.enqueue(uuid(), [job({ key: "k" }), job({ key: "k" })]),
  delay: (queue, n) => queue.enqueue(uuid(), [job({ id: "late", delayMs: inSteps(n) })]),
  debounce: (queue, n) =>
    queue.enqueue(uuid(), [job({ id: "last", dedupe: true, unique: "latest", delayMs: inSteps(n) })]),
  inbox: (queue) => redis.server.command("RPUSH", `eddy:{${queue.name}}:inbox`, "{}"),
  source: () => redis.server.command("RPUSH", "foreign", "{}"),
  crash: claim,
  ack: (queue) => settleAll(queue, () => ({ kind: "ack" })),
  retry: (queue, n) => settleAll(queue, () => ({ kind: "retry", delayMs: inSteps(n) })),
  release: (queue) => settleAll(queue, () => ({ kind: "release" })),
  die: (queue) => settleAll(queue, () => ({ kind: "dead", error: "no" })),
  followUp: (queue, n) =>
    settleAll(queue, () => ({
      kind: "ack",
      enqueue: [{ queue: `q${n}`, job: job({ delayMs: inSteps(0) }), dedupeWindowMs: 0 }],
    })),
  redrive: (queue) => queue.redrive?.({ limit: 10 }),
  runNow: (queue) => queue.runNow?.("late"),
  cancel: (queue) => queue.cancel?.("late"),
  clear: (queue, n) => queue.clear?.([n === 0 ? "delayed" : "ready"]),
  pause: (queue, n) => queue.pause?.(n === 0 ? undefined : inSteps(0)),
  resume: (queue) => queue.resume?.(),
  record: (queue, n) => writeRecord(queue, "tick", n === 2 ? undefined : inSteps(n)),
  wait: (_, n) => passRedisTime(redis.server, Math.max(1, n) * STEP_MS),
};

test("a queue is idle exactly if it has no ready job, no held job and no due record", async () => {
  const step = fc.tuple(fc.constantFrom(...Object.keys(CHANGES)), fc.nat(2), fc.nat(2));
  const history = fc.array(step, { maxLength: 80, size: "max" });
  const property = fc.property(history, fc.constantFrom("a", ""), async (steps, digest) => {
    const { queues, survey } = await setUp([{}, { running: 2 }, { perKey: { ordered: true } }], digest);
    for (const [change, index, n] of steps) {
      await CHANGES[change]?.(queues[index] as BrokerQueue, n);
      const outlooks = await survey();
      for (const [at, queue] of queues.entries()) {
        const { ready, held, delayed } = (await queue.sizes?.()) ?? {};
        const due = (await queue.readRecords?.({ kind: "due" }))?.records.length;
        // The lease of a cancelled job is no work, but may look like it.
        if (ready || held || due) expect(outlooks[at]).toEqual({ kind: "busy" });
        else if (outlooks[at]?.kind === "busy")
          expect(await redis.server.command("EXISTS", `eddy:{q${at}}:leases`)).toBe(1);
        else {
          expect(outlooks[at]).toMatchObject({ kind: "idle", delayed });
          expect((await claim(queue)).deliveries).toEqual([]);
        }
      }
    }
  });
  await fc.assert(property, { numRuns: sized(8, 25) });
}, 300_000);

test("a queue is unknown to a caller with other rules or schedules", async () => {
  const { kinds } = await setUp([{}]);
  expect(await kinds({ digest: "b" })).toEqual(["unknown"]);
  expect(await kinds({ rules: { running: 1 }, isSetUp: true })).toEqual(["unknown"]);
  expect(await kinds()).toEqual(["idle"]);
});

test("a queue is unknown after a change of its rules or its main record, and after a flush", async () => {
  const { broker, first, kinds } = await setUp([{}, {}, {}]);
  await writeRecord(first, "main");
  await broker.queue("q1", { ...LONG, rules: { running: 1 } }).open();
  expect(await kinds()).toEqual(["unknown", "unknown", "idle"]);
  expect(await kinds({ isSetUp: true })).toEqual(["unknown", "unknown", "idle"]);
  await redis.server.command("FLUSHALL");
  expect(await kinds({ isSetUp: true })).toEqual(["unknown", "unknown", "unknown"]);
  expect(await redis.server.command("DBSIZE")).toBe(0);
});

test("a delayed job of a producer that leaves the outlook in place shows at once, or when that expires", async () => {
  const { first, kinds } = await setUp([{}, {}]);
  await first.enqueue(uuid(), [job({ delayMs: 86_400_000 })]);
  expect(await kinds()).toEqual(["idle", "idle"]);
  for (const name of ["q0", "q1"])
    await redis.server.command("ZADD", `eddy:{${name}}:delayed`, String(Date.now()), "job");
  expect((await kinds())[1]).toBe("busy");
  await passRedisTime(redis.server, OUTLOOK_MS);
  expect(await kinds()).toEqual(["busy", "busy"]);
});

test("a queue with runs keeps its outlook until a due time changes, and gets the next one when it is idle", async () => {
  const { first, kinds } = await setUp([{}], "");
  const hasOutlook = async () => (await redis.server.command("EXISTS", "eddy:{q0}:outlook")) === 1;
  await writeRecord(first, "page");
  expect(await hasOutlook()).toBe(true);
  await writeRecord(first, "sweep", inSteps(0));
  await first.enqueue(uuid(), [job()]);
  expect([await kinds(), await hasOutlook()]).toEqual([["busy"], false]);
  await settleAll(first, () => ({ kind: "ack" }));
  expect([await kinds(), await hasOutlook()]).toEqual([["idle"], true]);
  await passRedisTime(redis.server, STEP_MS);
  expect(await kinds()).toEqual(["busy"]);
});

test("one request finds the busy ones among 300 queues", async () => {
  const { broker, queues, kinds } = await setUp(Array(300).fill({}));
  const busy = [0, 17, 249, 250, 299];
  for (const at of busy) await queues[at]?.enqueue(uuid(), [job()]);
  const before = broker.requests;
  expect(await kinds()).toEqual(queues.map((_, at) => (busy.includes(at) ? "busy" : "idle")));
  expect(broker.requests - before).toBe(1);
});

test("a process sends the script with its first survey, and then only its digest", async () => {
  const cold = await startRedisOverHttp();
  try {
    const asked = [{ name: "q", rules: {}, digest: "", isSetUp: false }];
    for (let drains = 0; drains < 3; drains += 1) await cold.connect().survey(asked, 10_000);
    expect(cold.gateway.counts.requests).toBe(3);
    expect(await cold.server.command("INFO", "commandstats")).toContain("cmdstat_evalsha:calls=2,");
  } finally {
    await cold.stop();
  }
});
