/** The wrapper that checks calls before an adapter sees them. */
import { expect, test } from "bun:test";
import { ACK, job, leaseId } from "../../../adapters/conformance/steps.ts";
import { checkedQueue } from "../../../adapters/kit/checked_queue.ts";
import { looseLimits } from "../../../adapters/kit/offers.ts";
import {
  type BrokerQueue,
  type Delivery,
  isFullQueue,
  MAX_ERROR_LENGTH,
  type Settlement,
} from "../../../src/broker.ts";

const SETTINGS = { leaseMs: 1000, requestTimeoutMs: 1000, dedupeWindowMs: 1000 };
const DELIVERY: Delivery = {
  id: "a",
  leaseId: "lease",
  token: "1",
  attempt: 1,
  suspect: false,
  enqueuedAt: 0,
  headers: {},
  body: "",
  priority: "normal",
};

/** An adapter's queue that records its calls. */
function recorded(more: Partial<BrokerQueue> = {}, capabilities = []) {
  const calls: unknown[][] = [];
  const record =
    <T>(verb: string, reply: T) =>
    async (...args: unknown[]) => {
      calls.push([verb, ...args]);
      return reply;
    };
  const broker = { name: "recorder", isClosed: false, capabilities: new Set(capabilities) };
  const queue = checkedQueue(broker, "work", SETTINGS, () => ({
    name: "work",
    limits: looseLimits(1000, 10),
    open: record("open", undefined),
    enqueue: record("enqueue", []),
    claim: record("claim", { deliveries: [] }),
    settle: record("settle", []),
    renew: record("renew", []),
    ...more,
  }));
  return { broker, queue, calls };
}

const FULL_METHODS =
  `sizes overview peek clear redrive pause resume find cancel forget runNow signal findRefs changeRefs
  groups changeGroup limitKey limitedKeys readRecords writeRecords`.split(/\s+/);
const ALL = Object.fromEntries(FULL_METHODS.map((name) => [name, async () => undefined]));

test("a full broker's queue has to have every method", () => {
  expect(recorded(ALL, ["full"]).queue).toContainKeys(FULL_METHODS);
  expect(() => recorded({ ...ALL, peek: undefined, forget: undefined }, ["full"])).toThrow(
    "The recorder broker lists the capability full, but lacks peek, forget",
  );
});

test("a broker that does not list full is basic, whatever methods it has", () => {
  const { queue } = recorded(ALL, ["dedupe", "commit"]);
  expect(isFullQueue(queue)).toBe(false);
  expect(FULL_METHODS.filter((name) => name in queue)).toEqual(FULL_METHODS.slice(0, 7));
});

test("a queue has to be open, and its broker not closed", async () => {
  const { broker, queue, calls } = recorded(ALL, ["full"]);
  const words = { sizes: "count the jobs", runNow: "run now" };
  const verbs = {
    enqueue: () => queue.enqueue("request", [job("a")]),
    claim: () => queue.claim({ leaseId: leaseId(), max: 1, waitMs: 0 }),
    settle: () => queue.settle([]),
    renew: () => queue.renew([]),
    sizes: () => queue.sizes!(),
    runNow: () => queue.runNow!("a"),
  };
  for (const [verb, call] of Object.entries(verbs)) {
    await expect(call()).rejects.toMatchObject({
      code: "broker-failed",
      broker: "recorder",
      verb,
      message: `Cannot ${words[verb] ?? verb}: queue work is not open; call open() first`,
    });
  }
  expect(calls).toEqual([]);
  await queue.open();
  for (const call of Object.values(verbs)) await call();
  broker.isClosed = true;
  for (const [verb, call] of Object.entries({ ...verbs, open: () => queue.open() })) {
    await expect(call()).rejects.toThrow(
      `Cannot ${words[verb] ?? verb}: the broker is closed; open a new one`,
    );
  }
});

test("a failed open leaves the queue closed", async () => {
  const { queue } = recorded({ open: () => Promise.reject(new Error("unreachable")) });
  await expect(queue.open()).rejects.toThrow("unreachable");
  await Bun.sleep(0);
  await expect(queue.renew(["lease"])).rejects.toThrow("is not open");
});

test("an enqueue comes before open if the adapter allows it", async () => {
  const { queue, calls } = recorded({ opensOnEnqueue: true });
  await queue.enqueue("request", [job("a")]);
  expect(calls.map(([verb]) => verb)).toEqual(["enqueue"]);
});

test("a name or setting that cannot be used makes no queue", () => {
  const make = () => {
    throw new Error("called");
  };
  const broker = { name: "recorder", isClosed: false };
  expect(() => checkedQueue(broker, "a b", SETTINGS, make)).toThrow('name is "a b"');
  expect(() => checkedQueue(broker, "a", { ...SETTINGS, leaseMs: 0 }, make)).toThrow("leaseMs is 0");
});

test("the adapter sees neither wrong arguments nor empty lists", async () => {
  const { queue, calls } = recorded({ ...ALL, exchange: async () => ({ settled: [], renewed: [] }) }, [
    "full",
  ]);
  await queue.open();
  calls.length = 0;
  const retry: Settlement = { delivery: DELIVERY, verdict: { kind: "retry", delayMs: -1 } };
  await expect(queue.enqueue("a b", [job("a")])).rejects.toThrow('requestId is "a b"');
  await expect(queue.enqueue("request", [job("a", { body: "12345678901" })])).rejects.toThrow("maxBodyBytes");
  await expect(queue.claim({ leaseId: "lease", max: 0, waitMs: 0 })).rejects.toThrow("max is 0");
  await expect(queue.settle([retry])).rejects.toThrow("delayMs is -1");
  await expect(queue.renew(["a|b"])).rejects.toThrow('leaseId is "a|b"');
  await expect(queue.exchange!({ settle: [retry], renew: [] })).rejects.toThrow("delayMs is -1");
  await expect(queue.exchange!({ settle: [], renew: [], remember: "é" })).rejects.toThrow("remember");
  await expect(queue.find!(undefined as never)).rejects.toThrow("id is undefined");
  expect(await queue.enqueue("request", [])).toEqual([]);
  expect(await queue.settle([])).toEqual([]);
  expect(await queue.renew([])).toEqual([]);
  expect(calls).toEqual([]);
});

test("errors arrive cut and well-formed, all else unchanged", async () => {
  const { queue, calls } = recorded();
  await queue.open();
  const ack: Settlement = { delivery: DELIVERY, verdict: ACK };
  const settle = async (...settlements: Settlement[]) => {
    await queue.settle(settlements);
    return calls.at(-1)?.[1];
  };
  expect(await settle(ack)).toEqual([ack]);
  const error = `\ud800${"x".repeat(5000)}`;
  expect(await settle(ack, { delivery: DELIVERY, verdict: { kind: "dead", error, attempts: 2 } })).toEqual([
    ack,
    {
      delivery: DELIVERY,
      verdict: { kind: "dead", error: `\ufffd${"x".repeat(MAX_ERROR_LENGTH - 1)}`, attempts: 2 },
    },
  ]);
});

test("a queue has the optional methods that the adapter has", () => {
  expect(recorded().queue).not.toHaveProperty("exchange");
  expect(recorded({ pause: async () => {} }).queue.pause).toBeFunction();
});
