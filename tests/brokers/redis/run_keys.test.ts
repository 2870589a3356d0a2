/** Tests the keys that runs have for themselves: their tails and their pages. */
import { beforeEach, expect, test } from "bun:test";
import {
  ACK,
  claim,
  DEAD,
  ids,
  job,
  put,
  settle,
  take,
  takeOne,
} from "../../../adapters/conformance/steps.ts";
import { type BrokerQueue, type NewJob, type QueueRules, URGENT, type Verdict } from "../../../src/broker.ts";
import { LONG, redisForFile } from "../../support/redis_fixture.ts";
import { type Refusal, upstashForFile } from "../../support/upstash_model.ts";

const redis = redisForFile();
const upstash = upstashForFile(redis);
beforeEach(() => redis.server.command("FLUSHALL"));

type Queue = Required<BrokerQueue>;

const saved = JSON.stringify({ run: "r", journal: "é".repeat(5_000) });
const body = '"line\n\t@1:2\n';
const SLEEP = { kind: "retry", delayMs: 3_600_000 } as const;
const AGAIN = { kind: "retry", delayMs: 0 } as const;
const keys = async (pattern: string) => (await redis.server.command("KEYS", `eddy:*:${pattern}`)) as string[];

async function open(name = "runs", rules: QueueRules = {}) {
  const queue = upstash.connect().queue(name, { ...LONG, rules }) as Queue;
  await queue.open();
  return queue;
}

/** Returns a queue whose run "a" has had this verdict. */
async function stored(verdict: Verdict, more: Partial<NewJob> = {}, rules: QueueRules = {}) {
  await redis.server.command("FLUSHALL");
  const queue = await open("runs", rules);
  await put(queue, job("a", { body, dedupe: true, ...more }));
  await settle(queue, await take(queue), { ...verdict, saved });
  expect(await keys("tail:*")).toHaveLength(1);
  return queue;
}

const STATES = [
  ["delayed", SLEEP],
  ["ready", AGAIN],
  ["dead", DEAD],
] as const;

test.each(STATES)("a %s run is whole for readers and for its next claim", async (state, verdict) => {
  for (const more of [{}, { key: "k" }]) {
    const queue = await stored(verdict, more, "key" in more ? { perKey: { running: 1 } } : {});
    await queue.signal("a", "paid", "1");
    expect(await queue.find("a")).toMatchObject({ state, body, saved });
    expect(await queue.peek(state, 5)).toMatchObject([{ body, saved }]);
    expect(await queue.peek(state, 5, { search: "a", withBodies: false })).toMatchObject([{ saved }]);
    await queue.redrive({ limit: 1 });
    await queue.runNow("a");
    expect(await takeOne(queue)).toMatchObject({ body, saved, signals: [["paid", "1"]] });
    expect(await keys("tail:*")).toEqual([]);
  }
});

test.each(STATES)(
  "a %s run leaves no tail if it is deleted, and takes it along in a move",
  async (state, verdict) => {
    for (const remove of [(queue: Queue) => queue.cancel("a"), (queue: Queue) => queue.clear([state])]) {
      await remove(await stored(verdict, { dedupe: false }));
      expect(await keys("tail:*")).toEqual([]);
    }
    const [from, to] = [await stored(verdict), await open("other")];
    await to.moveIn((await from.moveOut(10))!);
    expect(await keys("tail:*")).toEqual([expect.stringContaining("{other}")]);
    expect(await to.find("a")).toMatchObject({ state, body, saved });
  },
);

const HOURLY = { jobs: 1, perMs: 3_600_000 };

test.each([
  ["the queue's rate", {}, { rate: HOURLY }],
  ["its key's rate", { key: "k" }, { perKey: { rate: HOURLY } }],
] as const)("a run that an urgent signal lets past %s is whole", async (_, more, rules) => {
  const queue = await stored(AGAIN, more, rules);
  expect((await claim(queue, 1)).deliveries).toEqual([]);
  await queue.signal("a", "stop", `${URGENT}1`);
  expect(await takeOne(queue)).toMatchObject({ body, saved });
  expect(await keys("tail:*")).toEqual([]);
});

test("a run that a newer one replaces leaves no tail", async () => {
  const queue = await stored(SLEEP, { unique: "latest" });
  await put(queue, job("a", { dedupe: true, unique: "latest" }));
  expect([await keys("tail:*"), (await queue.sizes()).delayed]).toEqual([[], 0]);
});

test("a body that looks like a pointer stays as it is", async () => {
  const queue = await stored(SLEEP);
  const [name] = /\d+$/.exec((await keys("tail:*"))[0]!)!;
  await put(queue, job("b", { body: `\t@${name}:5\n` }));
  expect((await takeOne(queue)).body).toBe(`\t@${name}:5\n`);
  expect(await queue.find("a")).toMatchObject({ saved });
});

test("a claim counts the bytes of tails", async () => {
  const queue = await open();
  await put(queue, "a", "b", "c");
  await settle(queue, await take(queue), { ...AGAIN, saved });
  const { deliveries } = await queue.claim({ leaseId: "l", max: 10, waitMs: 0, maxBytes: 25_000 });
  expect(ids(deliveries)).toEqual(["a", "b"]);
});

test("a run whose tail was deleted is reported as broken", async () => {
  const queue = await stored(AGAIN);
  await redis.server.command("DEL", ...(await keys("tail:*")));
  expect((await claim(queue, 1)).deliveries).toMatchObject([{ id: "a", broken: expect.any(String) }]);
});

const page = (name: string, value?: string) => ({ name, version: "1", value });
const names = async (queue: Queue, after = "", before = "~", limit?: number) =>
  (await queue.readRecords({ kind: "range", after, before, limit })).records.map(({ name }) => name);

test("a refused write loses no tail and no page, and stores all or none of a commit", async () => {
  async function play(refusal?: Refusal) {
    const queue = await stored(AGAIN);
    await queue.writeRecords([{ ...page("run:old:0", "1"), ifVersion: undefined }], []);
    upstash.refuse(refusal);
    const writes = [page("run:r:0", "1"), page("run:old:0")];
    await take(queue)
      .then((held) => settle(queue, held, { ...SLEEP, saved: `${saved} `, writes }))
      .catch(() => {});
    const count = upstash.writes;
    upstash.refuse(undefined);
    expect([
      [saved, ["run:old:0"]],
      [`${saved} `, ["run:r:0"]],
    ]).toContainEqual([(await queue.find("a"))?.saved as string, await names(queue)]);
    return count;
  }
  for (let nth = await play(); nth > 0; nth--)
    for (const kind of ["once", "full"] as const) await play({ kind, nth });
});

test("ranges list pages in order among other records, and deleted ones leave no key", async () => {
  const queue = await open();
  const all = ["a", "run:a:0", "run:a:10", "run:a:2", "run:b:0", "run:owner:1", "run:z:1", "z"];
  await put(queue, "a", "b");
  await settle(queue, await take(queue, 1), { ...ACK, writes: all.map((name) => page(name, "x")) });
  expect(await redis.server.command("HLEN", "eddy:{runs}:records")).toBe(3);
  for (const [at, name] of all.entries()) {
    expect(await names(queue, name, "~", 2)).toEqual(all.slice(at + 1, at + 3));
    expect(await names(queue, "", name)).toEqual(all.slice(0, at));
  }
  await settle(queue, await take(queue), { ...ACK, writes: all.slice(2).map((name) => page(name)) });
  expect(await names(queue)).toEqual(all.slice(0, 2));
  await queue.writeRecords(
    all.slice(0, 2).map((name) => ({ ...page(name), ifVersion: "1" })),
    [],
  );
  expect(await keys("records*")).toEqual([]);
});
