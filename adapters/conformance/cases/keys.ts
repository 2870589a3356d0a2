import type { Enqueued } from "../../../src/broker.ts";
import { same, that } from "../assert.ts";
import { ORDERED_KEY, RUNNING_PER_KEY, UNIQUE_LATEST, UNIQUE_UNTIL_STARTED } from "../core.ts";
import { type ConformanceCase, LONG_MS, shared } from "../run_cases.ts";
import {
  ACK,
  claim,
  DEAD,
  ids,
  idsOf,
  job,
  ofKey,
  oneByOne,
  put,
  RELEASE,
  RETRY,
  settle,
  take,
  takeOne,
} from "../steps.ts";
import { stopwatch } from "../stopwatch.ts";

/** Jobs that share a key: fair turns, limits and strict order. */
export const keyCases: readonly ConformanceCase[] = [
  {
    name: "keys: keys take turns, and jobs without one are not held up",
    needs: ["full"],
    async run({ queue, other }) {
      await put(queue, ...ofKey("a", 4), ...ofKey("b", 2), "free");
      same(await oneByOne(other), ["a1", "b1", "free", "a2", "b2", "a3", "a4"], "one by one");
      await put(queue, ...ofKey("a", 4), ...ofKey("b", 2), "free");
      const all = await take(other);
      same(ids(all), ["a1", "b1", "free", "a2", "b2", "a3", "a4"], "in one claim");
      same([all[0]?.key, all[2]?.key], ["a", undefined], "their keys");
    },
  },
  {
    name: "keys: jobs that wait for their key count as ready",
    needs: ["full"],
    async run({ queue, other }) {
      await put(queue, ...ofKey("a", 4));
      const { ready, waiting } = (await other.sizes?.()) ?? {};
      same([ready, waiting], [4, 3], "sizes");
      same(ids((await other.peek?.("ready", 10)) ?? []), ["a1", "a2", "a3", "a4"], "peek");
      const found = await other.find?.("a3");
      same([found?.state, found?.key], ["ready", "a"], "find");
      same(await other.cancel?.("a2"), "ready", "cancel");
      same(ids(await take(queue, 1)), ["a1"], "the first");
      same(ids(await take(queue, 1)), ["a3"], "the one after the cancelled one");
      same(await queue.clear?.(["ready"]), 1, "clear");
      same(ids(await take(queue)), [], "what is left");
    },
  },
  shared(RUNNING_PER_KEY),
  {
    name: "keys: a retry with a delay lets the next jobs of its key run",
    needs: ["full"],
    async run({ open, shortMs, passShort }) {
      const { queue } = await open({ rules: { perKey: { running: 1 } } });
      await put(queue, ...ofKey("a", 3));
      await settle(queue, [await takeOne(queue)], { kind: "retry", delayMs: shortMs });
      const second = await takeOne(queue);
      same(second.id, "a2", "the next one");
      await passShort();
      same(ids(await take(queue)), [], "when the retry is due");
      await settle(queue, [second], ACK);
      same(await oneByOne(queue), ["a3", "a1"], "the rest");
    },
  },
  shared(ORDERED_KEY),
  {
    name: "keys: a retry with `keepsTurn` holds up its key until the job is claimed or cancelled",
    needs: ["full"],
    async run({ open }) {
      const { queue, other } = await open();
      const keepsTurn = { kind: "retry", delayMs: LONG_MS, isFree: true, keepsTurn: true } as const;
      await put(queue, ...ofKey("a", 4));
      await settle(queue, [await takeOne(queue)], keepsTurn);
      await settle(queue, [await takeOne(queue)], keepsTurn);
      await put(other, job("a5", { key: "a" }), ...ofKey("b", 1));
      same(await oneByOne(other), ["b1"], "while two jobs keep their turns");
      await other.cancel!("a2");
      same(await oneByOne(other), [], "while one does");
      await other.runNow!("a1");
      same(await oneByOne(other), ["a1", "a3", "a4", "a5"], "afterwards");
    },
  },
  {
    name: "keys: with `ordered`, a lease that expires does not change the order",
    needs: ["full", "fenced"],
    async run({ open, shortMs, passShort }) {
      const { queue, other } = await open({ rules: { perKey: { ordered: true } }, leaseMs: shortMs });
      await put(queue, ...ofKey("a", 2));
      same((await takeOne(queue)).id, "a1", "the first claim");
      await passShort();
      same(await oneByOne(other), ["a1", "a2"], "after the lease");
    },
  },
  {
    name: "keys: a held job that is cancelled ends its turn",
    needs: ["full"],
    async run({ open }) {
      const { queue } = await open({ rules: { perKey: { ordered: true } } });
      await put(queue, ...ofKey("a", 3));
      const first = await takeOne(queue);
      same(await queue.cancel?.("a1"), "held", "cancel");
      await settle(queue, [first], RELEASE);
      same(await oneByOne(queue), ["a2", "a3"], "the others");
    },
  },
  {
    name: "keys: a delayed job joins the line of its key when it is due",
    needs: ["full"],
    async run({ open, shortMs, passShort }) {
      const { queue } = await open({ rules: { perKey: { ordered: true } } });
      await put(queue, job("late", { key: "a", delayMs: shortMs }), ...ofKey("a", 2));
      const first = await takeOne(queue);
      same(first.id, "a1", "the first");
      await passShort();
      same(ids(await take(queue)), [], "while the first runs");
      await settle(queue, [first], ACK);
      same(await oneByOne(queue), ["a2", "late"], "the rest");
    },
  },
  {
    name: "keys: `rate` spreads the jobs of a key evenly",
    needs: ["full"],
    async run({ open, shortMs, passMs }) {
      const { queue } = await open({ rules: { perKey: { rate: { jobs: 2, perMs: shortMs * 2 } } } });
      await put(queue, ...ofKey("a", 3), ...ofKey("b", 1));
      const first = await claim(queue, 100);
      same(ids(first.deliveries), ["a1", "b1"], "the first claim");
      const { nextDueMs = 0 } = first;
      that(nextDueMs > 0 && nextDueMs <= shortMs, `nextDueMs is ${nextDueMs}`);
      await passMs(shortMs * 1.05);
      same(ids(await take(queue)), ["a2"], "after half of the period");
    },
  },
  {
    name: "keys: with `rate`, a job that was ready for long does not bring the next one along",
    needs: ["full"],
    async run({ open, shortMs, passShort }) {
      const { queue } = await open({ rules: { perKey: { rate: { jobs: 1, perMs: shortMs } } } });
      await put(queue, ...ofKey("a", 3));
      await passShort();
      same(ids(await take(queue)), ["a1"], "the first claim");
      await passShort();
      same(ids(await take(queue)), ["a2"], "the next period");
    },
  },
  {
    name: "keys: dead letters that are redriven join the line of their key",
    needs: ["full"],
    async run({ open }) {
      const { queue } = await open({ rules: { perKey: { ordered: true } } });
      await put(queue, ...ofKey("a", 3));
      await settle(queue, [await takeOne(queue)], DEAD);
      same(await queue.redrive?.({ limit: 10 }), 1, "redriven");
      same(await oneByOne(queue), ["a2", "a3", "a1"], "the order");
    },
  },
  {
    name: "keys: no job of a key with very many jobs is lost, and others do not wait for it",
    needs: ["full"],
    async run({ queue }) {
      for (let n = 0; n < 10; n += 1)
        await put(queue, ...idsOf(`hog-${n}-`, 100).map((id) => job(id, { key: "hog" })));
      await put(queue, job("small", { key: "small" }));
      const first = await take(queue, 3);
      same(first[1]?.id, "small", "the second job");
      await settle(queue, first, ACK);
      let rest = 0;
      for (;;) {
        const some = await take(queue, 100);
        if (some.length === 0) break;
        rest += some.length;
        await settle(queue, some, ACK);
      }
      same(rest, 998, "the others");
    },
  },
];

/** How long an id that is unique while its job waits keeps out others. */
export const uniqueCases: readonly ConformanceCase[] = [
  shared(UNIQUE_UNTIL_STARTED),
  {
    name: 'unique: "untilStarted" leaves no window after the end',
    needs: ["full"],
    async run({ queue }) {
      const one = job("a", { dedupe: true, unique: "untilStarted" });
      for (let n = 0; n < 3; n += 1) {
        same((await put(queue, one))[0]?.duplicate, false, "the enqueue");
        same(await settle(queue, await take(queue), ACK), ["done"], "the ack");
      }
    },
  },
  {
    name: 'unique: "latest" replaces the job that waits, with its delay and body',
    needs: ["full"],
    async run({ queue, other, shortMs, passMs, passShort }) {
      const version = (body: string, delayMs: number) =>
        job("a", { body, delayMs, dedupe: true, unique: "latest" });
      await put(queue, version("one", shortMs));
      await passMs(shortMs / 2);
      const isLate = stopwatch(shortMs);
      same((await put(other, version("two", shortMs)))[0]?.duplicate, false, "the second enqueue");
      const { delayed } = (await queue.sizes?.()) ?? {};
      if (!isLate()) same(delayed, 1, "the delayed jobs");
      await passMs(shortMs * 0.6);
      const early = await take(queue);
      if (isLate() && early.length > 0) return;
      same(ids(early), [], "when the first one would have been due");
      await passShort();
      await put(other, version("three", 0));
      const [delivery] = await take(queue);
      same(delivery?.body, "three", "the body");
      await put(other, version("four", 0));
      same((await take(queue))[0]?.body, "four", "while the other one runs");
    },
  },
  shared(UNIQUE_LATEST),
  {
    name: "jobs with one id have the same outcome in one enqueue as in one each",
    needs: ["full", "sharing"],
    async run({ queue }) {
      const kinds = [{}, { unique: "untilStarted" }, { unique: "latest" }] as const;
      const orders = kinds.flatMap((a) => kinds.flatMap((b) => kinds.map((c) => [a, b, c])));
      for (const [n, order] of orders.entries()) {
        const jobs = (id: string) =>
          order.map((kind, at) => job(id, { body: `${at}`, dedupe: true, ...kind }));
        const outcome = async (added: readonly Enqueued[]) => ({
          duplicates: added.map(({ duplicate }) => duplicate),
          bodies: (await take(queue)).map(({ body }) => body),
        });
        const each: Enqueued[] = [];
        for (const one of jobs(`each${n}`)) each.push(...(await put(queue, one)));
        const expected = await outcome(each);
        same(await outcome(await put(queue, ...jobs(`all${n}`))), expected, JSON.stringify(order));
      }
    },
  },
  {
    name: "unique: an ack adds a job with the acked one's id, unless another one waits",
    needs: ["full"],
    async run({ queue, shortMs, passShort }) {
      const next = (body: string, unique: "untilStarted" | "latest") => {
        const successor = job("a", { body, delayMs: shortMs, dedupe: true, unique });
        return {
          kind: "ack",
          enqueue: [{ queue: queue.name, job: successor, dedupeWindowMs: LONG_MS }],
        } as const;
      };
      let isLate = stopwatch(shortMs);
      const waiting = async () => {
        const { delayed, ready } = await queue.sizes!();
        return isLate() ? delayed + ready : delayed;
      };
      await put(queue, job("a", { dedupe: true, unique: "untilStarted" }));
      await settle(queue, [await takeOne(queue)], next("one", "untilStarted"));
      await passShort();
      const held = await takeOne(queue);
      same(held.body, "one", "the successor");
      isLate = stopwatch(shortMs);
      await put(queue, job("a", { body: "two", delayMs: shortMs, dedupe: true, unique: "untilStarted" }));
      await settle(queue, [held], next("three", "untilStarted"));
      same(await waiting(), 1, "the delayed jobs");
      await passShort();
      const second = await takeOne(queue);
      same(second.body, "two", "the one that waited");
      await put(queue, job("a", { body: "four", delayMs: shortMs, dedupe: true, unique: "untilStarted" }));
      isLate = stopwatch(shortMs);
      await settle(queue, [second], next("five", "latest"));
      same(await waiting(), 1, "the delayed jobs after `latest`");
      await passShort();
      same((await takeOne(queue)).body, "five", "the one that replaced it");
    },
  },
  {
    name: 'unique: "latest" leaves a job that holds its id until it has ended',
    needs: ["full"],
    async run({ queue }) {
      await put(queue, job("a", { body: "one", dedupe: true }));
      const newer = job("a", { body: "two", dedupe: true, unique: "latest" });
      same((await put(queue, newer))[0]?.duplicate, true, "the second enqueue");
      same((await takeOne(queue)).body, "one", "the body");
    },
  },
  {
    name: "unique: runNow runs the delayed job while the one before it is held",
    needs: ["full"],
    async run({ queue, other }) {
      await put(queue, job("a", { body: "one", dedupe: true, unique: "latest" }));
      await takeOne(queue);
      await put(queue, job("a", { body: "two", delayMs: LONG_MS, dedupe: true, unique: "latest" }));
      same(await other.runNow?.("a"), "delayed", "the state that it was in");
      same((await takeOne(queue)).body, "two", "the body");
      same(await other.runNow?.("a"), "held", "when both are held");
    },
  },
  {
    name: 'unique: "latest" also replaces a job that returned to the queue',
    needs: ["full"],
    async run({ queue, other }) {
      const version = (body: string) => job("a", { body, dedupe: true, unique: "latest" });
      await put(queue, version("one"));
      const first = await takeOne(queue);
      await put(queue, version("two"));
      await settle(queue, [first], RETRY);
      same((await put(other, version("three")))[0]?.duplicate, false, "the third enqueue");
      same(
        (await take(queue)).map(({ body }) => body),
        ["three"],
        "the bodies",
      );
    },
  },
  {
    name: 'unique: "latest" replaces a retry that has its key\'s turn, and the job behind it',
    needs: ["full"],
    async run({ open, shortMs, passShort }) {
      const { queue } = await open({ rules: { perKey: { ordered: true } } });
      const version = (body: string, delayMs = 0) =>
        job("a", { body, delayMs, key: "k", dedupe: true, unique: "latest" });
      await put(queue, version("one"));
      const first = await takeOne(queue);
      await put(queue, version("two", shortMs));
      await settle(queue, [first], { kind: "retry", delayMs: LONG_MS, keepsTurn: true });
      await passShort();
      same(ids(await take(queue)), [], "the claim during the backoff");
      same((await put(queue, version("three")))[0]?.duplicate, false, "the third enqueue");
      same((await takeOne(queue)).body, "three", "the body");
    },
  },
  {
    name: "unique: a cancel takes a held job and its successor",
    needs: ["full"],
    async run({ queue, other }) {
      await put(queue, job("a", { dedupe: true, unique: "latest" }));
      await takeOne(queue);
      await put(queue, job("a", { delayMs: LONG_MS, dedupe: true, unique: "latest" }));
      same(await other.cancel?.("a"), "held", "the state of the first");
      same(await other.find?.("a"), undefined, "the job that is left");
    },
  },
];
