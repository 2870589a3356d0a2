/** Tests signals and children where Redis has ways of its own: long queues, shared ids and left messages. */
import { beforeEach, expect, test } from "bun:test";
import { invoke, ref, signalsOf, stateOf, waitFor } from "../../../adapters/conformance/signal_steps.ts";
import { ACK, DEAD, ids, job, put, RELEASE, settle, take } from "../../../adapters/conformance/steps.ts";
import { type BrokerQueue, GONE, type JobRef, type NewJob, type QueueRules } from "../../../src/broker.ts";
import { passRedisTime } from "../../support/redis_clock.ts";
import { LONG, redisForFile } from "../../support/redis_fixture.ts";
import { upstashForFile } from "../../support/upstash_model.ts";

const redis = redisForFile();
const upstash = upstashForFile(redis);
beforeEach(() => redis.server.command("FLUSHALL"));

const DAY = 86_400_000;
const LATEST = { dedupe: true, unique: "latest" } as const;
const named = (prefix: string, length: number) => Array.from({ length }, (_, n) => `${prefix}${n}`);
const answer = (to: JobRef, value = "1") =>
  ({ kind: "ack", messages: [{ ...to, kind: "answer", value }] }) as const;

async function open(rules: QueueRules = {}) {
  const broker = upstash.connect();
  const parents = broker.queue("parents", { ...LONG, rules }) as Required<BrokerQueue>;
  const children = broker.queue("children", { ...LONG, rules }) as Required<BrokerQueue>;
  await Promise.all([parents.open(), children.open()]);
  /** Lets the job "p" wait for these children. */
  async function family(names: string[], options: Partial<NewJob> = {}) {
    await put(parents, job("p", options));
    const refs = names.map((id) => ref(children, id));
    await settle(parents, await take(parents, 1), invoke(ref(parents, "p"), ...refs));
  }
  return { broker, parents, children, family };
}

async function fill(queue: BrokerQueue, thousands: number, options: Partial<NewJob> = {}) {
  for (const prefix of named("other", thousands))
    await put(queue, ...named(`${prefix}-`, 1000).map((id) => job(id, options)));
}

async function expectNoKeys() {
  await passRedisTime(redis.server, DAY);
  const keys = (await redis.server.command("KEYS", "*")) as string[];
  expect(keys.filter((key) => !key.endsWith(":queue"))).toEqual([]);
}

test.each([0, 1])("a signal leaves jobs in their places, with %d thousand others", async (thousands) => {
  const { parents: queue } = await open({ perKey: { ordered: true } });
  await fill(queue, thousands, { delayMs: DAY });
  // Builds the index of a long queue.
  await queue.find("absent");
  const all = ["returned", "first", "listed", "last", "line1", "line2"];
  await put(queue, ...all.map((id) => job(id, { ...LATEST, key: /first|line/.test(id) ? "k" : undefined })));
  await settle(queue, await take(queue, 1), RELEASE);
  for (const name of ["x", "y"])
    for (const id of all) expect(await queue.signal(id, name, id)).toBe("delivered");
  for (const id of all) {
    const held = await take(queue, 1);
    expect(held.map((one) => `${one.id} ${one.signals}`)).toEqual([`${id} x,${id},y,${id}`]);
    await settle(queue, held, ACK);
  }
  await queue.clear(["delayed"]);
  await expectNoKeys();
});

test("an ack of a whole lease notices a signal that came while the job ran", async () => {
  const { parents: queue } = await open();
  await put(queue, "a", "b");
  const held = await take(queue);
  await queue.signal("a", "x", "1");
  await settle(queue, held, ACK);
  expect([await queue.signal("a", "x", "1"), await queue.signal("b", "x", "1")]).toEqual([
    "ended",
    "unknown",
  ]);
  await expectNoKeys();
});

test("a replaced parent takes its children along, and its successor has no signals", async () => {
  const { parents, children, family } = await open();
  await family(["c"], LATEST);
  await parents.signal("p", "x", "1");
  await put(parents, job("p", LATEST));
  expect([await stateOf(children, "c"), await signalsOf(parents, "p")]).toEqual(["absent", []]);
  await settle(parents, await take(parents), ACK);
  await expectNoKeys();
});

test.each([0, 1])("parents with one id get their own answers, beside %d thousand", async (thousands) => {
  const { parents, children, family } = await open();
  for (const id of ["c0", "c1", "c2"]) await family([id], { body: id });
  await fill(parents, thousands, { delayMs: 999 * DAY });
  for (const child of await take(children)) {
    await settle(children, [child], answer(ref(parents, "p")));
    expect(await take(parents)).toMatchObject([{ body: child.id, signals: [[child.id, "1"]] }]);
  }
});

test("a cancel goes down 300 levels in a few requests", async () => {
  const { broker, parents, children } = await open({ running: 1 });
  await put(parents, "0");
  for (let level = 0; level < 300; level++) {
    const [from, to] = level % 2 === 0 ? [parents, children] : [children, parents];
    await settle(from, await take(from), invoke(ref(from, `${level}`), ref(to, `${level + 1}`)));
  }
  const before = broker.requests;
  await parents.cancel("0");
  expect(broker.requests - before).toBeLessThan(8);
  await expectNoKeys();
});

test.each([0, 9])("1,000 children are cancelled in front of %d thousand other jobs", async (thousands) => {
  const { parents, children, family } = await open();
  await family(named("c", 1000));
  await fill(children, thousands);
  const held = await take(children, 3, "lease");
  await parents.cancel("p");
  expect(await children.sizes()).toMatchObject({ ready: thousands * 1000, held: 0 });
  expect(await children.renew(["lease"])).toEqual([{ cancelled: ids(held) }]);
  await settle(children, held, ACK);
  await children.clear(["ready"]);
  await expectNoKeys();
});

test.each(["claim", "move"])("a %s delivers an answer that had to wait for an index", async (how) => {
  const { broker, parents, children, family } = await open();
  await family(["c"]);
  await fill(parents, 9, { delayMs: 999 * DAY });
  await settle(children, await take(children), answer(ref(parents, "p")));
  const surveyed = { name: "parents", rules: {}, digest: "", isSetUp: true };
  expect(await broker.survey([surveyed], 10_000)).toEqual([{ kind: "busy" }]);
  const claim = { leaseId: "first", max: 1, waitMs: 0 };
  expect(await parents.claim(claim)).toMatchObject({ deliveries: [], nextDueMs: 0 });
  const jobs = how === "claim" ? await take(parents) : (await parents.moveOut(1))?.jobs;
  expect(jobs).toMatchObject([{ id: "p", signals: [["c", "1"]] }]);
});

test("a parent learns of a child that Redis made a dead letter", async () => {
  const { parents, children, family } = await open();
  await family(["c"]);
  await redis.server.command("SET", "eddy:{broken}:delayed", "no sorted set");
  await settle(children, await take(children), invoke(ref(children, "c"), { queue: "broken", id: "g" }));
  expect(await stateOf(children, "c")).toBe("dead");
  expect(await take(parents)).toMatchObject([{ signals: [["c", GONE]] }]);
});

test("a full database can clear children that are dead letters", async () => {
  const { children, family } = await open();
  await family(["c"]);
  await settle(children, await take(children), DEAD);
  upstash.refuse({ kind: "full", nth: 1 });
  expect(await children.clear(["dead"]).finally(() => upstash.refuse(undefined))).toBe(1);
});

test("a signal's value is not taken for a header", async () => {
  const { parents, children, family } = await open();
  await family(["c"]);
  await put(children, job("stranger", { headers: { a: "b" }, priority: "high" }));
  await settle(children, await take(children, 1), waitFor([]));
  await children.signal("stranger", "x", '{"eddy-parent":"parents|p"}');
  await children.cancel("stranger");
  expect(await signalsOf(parents, "p")).toEqual([]);
});
