/** Tests that surveys never hide work: each is compared with plain claims, after random changes. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import * as fc from "fast-check";
import { claim, job } from "../../../adapters/conformance/steps.ts";
import { createJobs, queue as defineQueue } from "../../../runtimes/app/mod.ts";
import type { BrokerQueue, QueueRules, Verdict } from "../../../src/broker.ts";
import { type PostgresServer, startPostgres } from "../../support/postgres_server.ts";
import { until } from "../../support/until.ts";

const SETTINGS = { leaseMs: 60_000, requestTimeoutMs: 60_000, dedupeWindowMs: 0 };
const RULES: QueueRules[] = [{}, { running: 2 }, { perKey: { ordered: true } }];
const STEP_MS = 120_000;
const inSteps = (steps: number) => (steps + 0.5) * STEP_MS;
const uuid = () => crypto.randomUUID();
let server: PostgresServer;
let now = Date.now();

beforeAll(async () => {
  server = await startPostgres("fsync=off");
});
afterAll(() => server.stop());

type Queue = Required<BrokerQueue>;

async function settleAll(queue: Queue, verdict: Verdict) {
  const { deliveries } = await claim(queue, 100);
  await queue.settle(deliveries.map((delivery) => ({ delivery, verdict })));
}

async function writeRecord(queue: Queue, name: string, version: string, dueInMs?: number) {
  const ifVersion = (await queue.readRecords({ kind: "named", names: [name] })).records[0]?.version;
  await queue.writeRecords([{ name, ifVersion, version, value: "x", dueInMs }], []);
}

const CHANGES: Record<string, (queue: Queue, n: number) => unknown> = {
  enqueue: (queue) => queue.enqueue(uuid(), [job(uuid())]),
  keyed: (queue) => queue.enqueue(uuid(), [job(uuid(), { key: "k" }), job(uuid(), { key: "k" })]),
  delay: (queue, n) => queue.enqueue(uuid(), [job("late", { delayMs: inSteps(n) })]),
  debounce: (queue, n) =>
    queue.enqueue(uuid(), [job("last", { dedupe: true, unique: "latest", delayMs: inSteps(n) })]),
  crash: (queue) => claim(queue, 100),
  ack: (queue) => settleAll(queue, { kind: "ack" }),
  retry: (queue, n) => settleAll(queue, { kind: "retry", delayMs: inSteps(n) }),
  die: (queue) => settleAll(queue, { kind: "dead", error: "no" }),
  redrive: (queue) => queue.redrive({ limit: 10 }),
  runNow: (queue) => queue.runNow("late"),
  cancel: (queue) => queue.cancel("late"),
  clear: (queue, n) => queue.clear([n === 0 ? "delayed" : "ready"]),
  pause: (queue, n) => queue.pause(n === 0 ? undefined : inSteps(n)),
  resume: (queue) => queue.resume(),
  record: (queue, n) => writeRecord(queue, "tick", uuid(), n === 2 ? undefined : inSteps(n)),
  wait(_, n) {
    now += Math.max(1, n) * STEP_MS;
    return server.setClock(now);
  },
};

test("an idle queue has no work, and the due time that a claim reports", async () => {
  const broker = server.connect({ onWarning() {} });
  const step = fc.tuple(fc.constantFrom(...Object.keys(CHANGES)), fc.nat(2), fc.nat(2));
  let idle = 0;
  const property = fc.property(fc.array(step, { maxLength: 40, size: "max" }), async (steps) => {
    const asked = RULES.map((rules) => ({ name: uuid(), rules, digest: "a", isSetUp: false }));
    const queues = asked.map(({ name, rules }) => broker.queue(name, { ...SETTINGS, rules }) as Queue);
    for (const queue of queues) await queue.open().then(() => writeRecord(queue, "main", "a:1"));
    await server.setClock(now);
    for (const [change, index, n] of steps) {
      const queue = queues[index] as Queue;
      await CHANGES[change]?.(queue, n);
      const outlook = (await broker.survey(asked, 60_000))[index];
      if (outlook?.kind === "busy") continue;
      idle += 1;
      const { ready, held, delayed } = await queue.sizes();
      const { deliveries, nextDueMs = Infinity, records } = await claim(queue, 100);
      const dueMs = Math.min(nextDueMs, records?.dueInMs ?? Infinity);
      expect([ready, held, deliveries, dueMs > 0]).toEqual([0, 0, [], true]);
      expect(outlook).toEqual({ kind: "idle", delayed, nextDueMs: dueMs < Infinity ? dueMs : undefined });
    }
  });
  await fc.assert(property, { numRuns: 20 }).finally(() => broker.close());
  expect(idle).toBeGreaterThan(10);
}, 300_000);

test("a queue is unknown if it is absent, or has other rules or schedules", async () => {
  const broker = server.connect({ onWarning() {} });
  const queue = broker.queue("mails", SETTINGS) as Queue;
  const kind = async (more = {}) =>
    (await broker.survey([{ name: "mails", rules: {}, digest: "", isSetUp: false, ...more }], 60_000))[0]
      ?.kind;
  expect(await kind()).toBe("unknown");
  await queue.open();
  expect(await kind()).toBe("idle");
  expect(await kind({ rules: { running: 1 } })).toBe("unknown");
  expect(await kind({ digest: "a" })).toBe("unknown");
  for (const [version, expected] of Object.entries({ "a:1": "idle", "a!1": "unknown", "b:1": "unknown" })) {
    await writeRecord(queue, "main", version);
    expect(await kind({ digest: "a" })).toBe(expected as "idle");
  }
  await broker.close();
});

test("a worker's idle queues share their polls, which find a job and a due job", async () => {
  await server.setClock(now);
  const ran = [];
  const gaps = { pollMs: { min: 10, max: 30 } };
  const queues = [0, 1, 2].map(() => defineQueue(uuid()).handle(({ body }) => void ran.push(body), gaps));
  const broker = () => {
    const polling = server.connect({ onWarning() {} });
    polling.capabilities.delete("wake");
    return polling;
  };
  const [jobs, other] = [createJobs({ queues, broker }), createJobs({ queues, broker })];
  let unclaimedPolls = 0;
  try {
    (await jobs.start()).on(({ type }) => {
      unclaimedPolls = type === "idle" ? unclaimedPolls + 1 : 0;
    });
    await until("surveys replace all claims", () => unclaimedPolls > 12);
    await other.enqueue(queues[0], "due", { delay: "1m" });
    await other.enqueue(queues[1], "ready");
    await until("a job has run", () => ran.length > 0 && unclaimedPolls > 12);
    await server.setClock(now + STEP_MS);
    await until("both have run", () => ran.length > 1);
    expect(ran).toEqual(["ready", "due"]);
  } finally {
    await Promise.all([jobs.close(), other.close()]);
  }
});
