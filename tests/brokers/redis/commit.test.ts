/** Tests commits where Redis has ways of its own: refused writes, unreachable queues and billed commands. */
import { beforeEach, expect, test } from "bun:test";
import { ref, signalsOf, stateOf, waitFor } from "../../../adapters/conformance/signal_steps.ts";
import {
  ACK,
  claim,
  DEAD,
  ids,
  job,
  put,
  RELEASE,
  RETRY,
  take,
  takeOne,
} from "../../../adapters/conformance/steps.ts";
import { ANY_SIGNAL, type BrokerQueue, type Settlement } from "../../../src/broker.ts";
import { LONG, redisForFile } from "../../support/redis_fixture.ts";
import { type Refusal, upstashForFile } from "../../support/upstash_model.ts";

const redis = redisForFile();
const upstash = upstashForFile(redis);
beforeEach(() => redis.server.command("FLUSHALL"));

type Verdict = Settlement["verdict"];

const WEEK = 7 * 86_400_000;
const SAVE = { kind: "save", saved: "step", isAppended: true } as const;
const KEEP = { kind: "ack", keep: { forMs: WEEK, most: 10 } } as const;
const recordsOf = (id: string) => [1, 2].map((n) => ({ name: `${id}:${n}`, version: "1", value: "" }));
const CHILD = {
  queue: "other",
  job: job("child", { dedupe: true, records: recordsOf("child") }),
  dedupeWindowMs: WEEK,
};
const write = (name: string, value?: string, dueInMs?: number) => ({ name, version: "1", value, dueInMs });

/** Returns two empty queues, of which the first holds the job "a". */
async function open(options: { maxRequestBytes?: number } = {}) {
  await redis.server.command("FLUSHALL");
  const broker = upstash.connect(options);
  const queue = broker.queue("main", LONG) as Required<BrokerQueue>;
  const other = broker.queue("other", LONG) as Required<BrokerQueue>;
  await Promise.all([queue.open(), other.open()]);
  await put(queue, job("a", { dedupe: true }));
  const delivery = await takeOne(queue);
  const send = (...verdicts: Verdict[]) => queue.settle(verdicts.map((verdict) => ({ delivery, verdict })));
  const records = async () =>
    (await queue.readRecords({ kind: "range", after: "", before: "~" })).records.map(
      ({ name, value }) => `${name}=${value}`,
    );
  return { queue, other, send, records };
}

async function commandsOf(work: () => Promise<unknown>): Promise<number> {
  await redis.server.command("CONFIG", "RESETSTAT");
  await work();
  const stats = String(await redis.server.command("INFO", "commandstats"));
  const counts = stats.matchAll(/^cmdstat_(?!eval|config|info)\S+?:calls=(\d+)/gm);
  return [...counts].reduce((sum, [, calls]) => sum + Number(calls), 0);
}

test.each<Verdict>([SAVE, { ...DEAD, keepIdMs: WEEK }, waitFor([ANY_SIGNAL])])(
  "a refused write leaves all or nothing of a commit with $kind",
  async (verdict) => {
    const writes = [write("new", "1", 0), write("old")];
    async function play(refusal?: Refusal, isSent = true) {
      const { queue, other, send, records } = await open();
      await queue.writeRecords([{ ...write("old", "1", WEEK), ifVersion: undefined }], []);
      upstash.refuse(refusal);
      if (isSent) await send({ ...verdict, saved: "step", writes, enqueue: [CHILD] }).catch(() => {});
      const count = upstash.writes;
      upstash.refuse(undefined);
      const { state, saved } = (await queue.find("a")) ?? {};
      const due = (await queue.readRecords({ kind: "due" })).records.length;
      const brought = (await other.readRecords({ kind: "named", names: ["child:1"] })).records.length;
      return { count, outcome: [state, saved, await records(), due, ids(await take(other)), brought] };
    }
    const [all, nothing] = [await play(), await play(undefined, false)];
    expect(all.outcome.slice(1)).toEqual(["step", ["new=1"], 1, ["child"], 1]);
    for (let nth = 1; nth <= all.count; nth++)
      for (const kind of ["once", "full"] as const)
        expect([all.outcome, nothing.outcome]).toContainEqual((await play({ kind, nth })).outcome);
  },
);

test("the last write of a record in a request counts, also for the first due time", async () => {
  const { queue, send, records } = await open();
  await send({ ...SAVE, writes: [write("x", "1", 0), write("y", "1", 0), write("z", "1", WEEK)] });
  await send(
    { ...SAVE, writes: [write("x"), write("y", "2", 0)] },
    { ...SAVE, writes: [write("x", "3"), write("y")] },
  );
  expect(await records()).toEqual(["x=3", "z=1"]);
  expect((await claim(queue, 1)).records?.dueInMs).toBeGreaterThan(WEEK / 2);
});

test.each<Verdict>([SAVE, RETRY, RELEASE, KEEP])(
  "a $kind whose job cannot be added makes a dead letter, without its text and records",
  async (verdict) => {
    const { queue, send, records } = await open();
    await send({ ...SAVE, saved: "before" });
    await redis.server.command("SET", "eddy:{other}:delayed", "another type");
    const commit = { saved: "after", isAppended: true, writes: [write("x", "1")], enqueue: [CHILD] };
    expect(await send({ ...verdict, ...commit })).toEqual([verdict.kind === "save" ? "lost" : "done"]);
    const error = expect.stringContaining("its next job to the queue other");
    expect(await queue.find("a")).toMatchObject({ state: "dead", saved: "before", error });
    expect(await records()).toEqual([]);
  },
);

test("a dead letter whose job cannot be added has both errors, and its records", async () => {
  const { queue, send, records } = await open();
  await redis.server.command("SET", "eddy:{other}:delayed", "another type");
  await send({ kind: "dead", error: "Declined", writes: [write("x", "1")], enqueue: [CHILD] });
  expect((await queue.find("a"))?.error).toMatch(/^Declined\. .* its next job to the queue other/);
  expect(await records()).toEqual(["x=1"]);
});

test("a save that no request can carry is lost, and its job is a dead letter", async () => {
  const { queue, send } = await open({ maxRequestBytes: 200_000 });
  expect(await send({ ...SAVE, writes: [write("x", "x".repeat(200_000))] })).toEqual(["lost"]);
  expect(await stateOf(queue, "a")).toBe("dead");
});

test("a wait forgets every other one of thousands of signals", async () => {
  const { queue, other, send } = await open();
  const names = Array.from({ length: 2_400 }, (_, n) => `c${n}`);
  const messages = [{ ...ref(queue, "a"), kind: "answer", value: "1" } as const];
  for (let at = 0; at < names.length; at += 800) {
    await put(other, ...names.slice(at, at + 800));
    const held = await take(other, 800);
    await other.settle(held.map((delivery) => ({ delivery, verdict: { ...ACK, messages } })));
  }
  await send(waitFor([ANY_SIGNAL], { seen: names.length, forgets: names.filter((_, n) => n % 2 === 0) }));
  expect((await signalsOf(queue, "a")).map(([name]) => name)).toEqual(names.filter((_, n) => n % 2 === 1));
});

test("keeping an id and forgetting signals cost no command, and records cost three beside their notes", async () => {
  async function cost(verdict: Verdict): Promise<number> {
    const { queue, send } = await open();
    await queue.signal("a", "x", "1");
    await send(SAVE);
    return commandsOf(() => send(verdict));
  }
  const forgetting = waitFor([ANY_SIGNAL], { seen: 1, forgets: ["x"], keepsChildren: true });
  expect(await cost(forgetting)).toBe(await cost(waitFor(["y"], { seen: 1 })));
  for (const end of [KEEP, DEAD]) expect(await cost({ ...end, keepIdMs: WEEK })).toBe(await cost(end));
  // Three for the notes, and one to check the text's list before the records are written.
  const noted = (await cost(SAVE)) + 4;
  expect(await cost({ ...SAVE, writes: [write("x", "1"), write("y", "1")] })).toBe(noted + 3);
  expect(await cost({ ...SAVE, writes: [write("x", "1"), write("y")] })).toBe(noted + 5);
});

test.each([
  [0, 6, 10],
  [WEEK, 7, 13],
])("jobs with a delay of %d cost %d commands, and %d with records", async (delayMs, plain, withRecords) => {
  async function cost(hasRecords: boolean): Promise<number> {
    const { queue } = await open();
    const jobs = ["b", "c"].map((id) =>
      job(id, { delayMs, records: hasRecords ? recordsOf(id) : undefined }),
    );
    return commandsOf(() => put(queue, ...jobs));
  }
  expect([await cost(false), await cost(true)]).toEqual([plain, withRecords]);
});

test.each([0, WEEK])(
  "a refused write leaves a job with a delay of %d and its records, or neither",
  async (delayMs) => {
    async function play(refusal?: Refusal) {
      const { queue, records } = await open();
      upstash.refuse(refusal);
      await put(queue, job("b", { delayMs, dedupe: true, records: recordsOf("b") })).catch(() => {});
      const count = upstash.writes;
      upstash.refuse(undefined);
      const names = await redis.server.command("ZCARD", "eddy:{main}:records:names");
      const texts = await redis.server.command("HLEN", "eddy:{main}:records");
      const expected = (await queue.find("b")) ? [["b:1=", "b:2="], 2, 2] : [[], 0, 0];
      expect<unknown>([await records(), names, texts]).toEqual(expected);
      return count;
    }
    for (let nth = await play(); nth > 0; nth--)
      for (const kind of ["once", "full"] as const) await play({ kind, nth });
  },
);

test("an enqueue in several parts stores the records of all", async () => {
  const { queue, records } = await open({ maxRequestBytes: 200_000 });
  const value = "€".repeat(3_000);
  const jobs = Array.from({ length: 50 }, (_, n) =>
    job(`j${n}`, { records: [{ name: `r${n}`, version: "1", value }] }),
  );
  await put(queue, ...jobs);
  expect(await records()).toHaveLength(50);
});
