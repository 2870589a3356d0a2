/**
 * Cases for an id that a job of another key holds. See `Enqueued.isHeldByOtherKey`.
 *
 * @module
 */
import type { BrokerQueue, Enqueued, FollowUp, NewJob, Settlement } from "../../../src/broker.ts";
import { same } from "../assert.ts";
import { tiesOf, withoutTakenId } from "../core.ts";
import { counted, finish, group } from "../group_steps.ts";
import { type ConformanceCase, LONG_MS } from "../run_cases.ts";
import { ACK, bytes, DEAD, drain, job, put, settle, take, takeOne } from "../steps.ts";

const KEEP = { kind: "ack", keep: { forMs: LONG_MS, most: 10 } } as const;
const REPLACES = { replacesDone: { doneAt: Number.MAX_SAFE_INTEGER } };

/** Returns a job with the id `x`, whose body names its key. */
function of(key: string | undefined, more: Partial<NewJob> = {}): NewJob {
  return job("x", { dedupe: true, key, body: `of ${key}`, ...more });
}

function words(answers: readonly Enqueued[]): string[] {
  return answers.map(({ duplicate, isHeldByOtherKey }) => {
    if (isHeldByOtherKey) return duplicate ? "other key" : "other key, but added";
    return duplicate ? "duplicate" : "added";
  });
}

/** Enqueues each job by a request of its own. */
async function answersTo(queue: BrokerQueue, ...jobs: NewJob[]): Promise<string[]> {
  const answers: Enqueued[] = [];
  for (const one of jobs) answers.push(...(await put(queue, one)));
  return words(answers);
}

/** Fails unless the key `a` holds the id. */
async function isHeldByA(queue: BrokerQueue, state: string, more: Partial<NewJob> = {}): Promise<void> {
  same(
    await answersTo(queue, of("b", more), of("a", more), of(undefined, more), of("b", more)),
    ["other key", "duplicate", "duplicate", "other key"],
    state,
  );
}

type Shown = Pick<NewJob, "id" | "key" | "body" | "headers">;

function shown(jobs: readonly Shown[]): unknown[] {
  return jobs
    .map(({ id, key, body, headers }) => [id, key, [...bytes(body)], headers.eddy_taken, headers.trace])
    .sort();
}

function followUp({ name }: BrokerQueue, one: NewJob): FollowUp {
  return { queue: name, job: one, dedupeWindowMs: LONG_MS };
}

/** Fails unless the delayed job of `a` is as it was, and the queue has only the stand-ins of these jobs. */
async function arrived(queue: BrokerQueue, jobs: readonly NewJob[], what: string): Promise<void> {
  same(shown(await drain(queue)), shown(jobs.map(withoutTakenId)), `${what}: the added jobs`);
  const holder = await queue.find!("x");
  same([holder?.state, holder && shown([holder])], ["delayed", shown([of("a")])], `${what}: the holder`);
}

export const keyedIdCases: readonly ConformanceCase[] = [
  {
    name: "keyed ids: an id knows its key in every state of its job",
    needs: ["full"],
    async run({ queue, other }) {
      await put(queue, of("a", { delayMs: LONG_MS }));
      await isHeldByA(other, "delayed");
      await queue.runNow!("x");
      await isHeldByA(other, "ready");
      const held = await take(queue);
      await isHeldByA(other, "held");
      await settle(queue, held, DEAD);
      await isHeldByA(other, "dead");
      await queue.redrive!({ limit: 1 });
      await isHeldByA(other, "redriven");
      same(shown(await drain(queue)), shown([of("a")]), "the jobs");
      await isHeldByA(other, "done");
    },
  },
  {
    name: "keyed ids: the key lasts as long as the id is taken, and no longer",
    needs: ["full"],
    async run({ open, shortMs, passShort }) {
      const opened = () => open({ dedupeWindowMs: shortMs });
      const [plain, kept, redriven] = [await opened(), await opened(), await opened()];
      const ends = [
        [plain, ACK],
        [kept, { kind: "ack", keepIdMs: LONG_MS }],
        [redriven, DEAD],
      ] as const;
      for (const [{ queue }, verdict] of ends) {
        await put(queue, of("a"));
        await settle(queue, await take(queue), verdict);
      }
      await passShort();
      await redriven.queue.redrive!({ limit: 1 });
      await isHeldByA(redriven.other, "redriven after its window");
      await isHeldByA(kept.other, "within keepIdMs");
      same(
        await answersTo(plain.other, of("b"), of("a"), of("b")),
        ["added", "other key", "duplicate"],
        "after the window",
      );
    },
  },
  {
    name: "keyed ids: a cancel frees the id for another key",
    needs: ["full"],
    async run({ queue, other }) {
      await put(queue, of("b"));
      await queue.cancel!("x");
      same(await answersTo(other, of("a")), ["added"], "after the cancel");
      await isHeldByA(other, "the next job");
    },
  },
  {
    name: "keyed ids: a holder without a key makes plain duplicates",
    needs: ["full"],
    async run({ queue }) {
      same(await answersTo(queue, of(undefined), of("a")), ["added", "duplicate"], "ready");
      await drain(queue);
      same(await answersTo(queue, of("a")), ["duplicate"], "done");
    },
  },
  {
    name: "keyed ids: two keys in one request, which has the same answer when it is repeated",
    needs: ["full"],
    async run({ queue, other }) {
      const jobs = [of("a"), of("b"), of("a"), of("b", { id: "y" }), of(undefined)];
      const expected = ["added", "other key", "duplicate", "added", "duplicate"];
      same(words(await queue.enqueue("request", jobs)), expected, "the answer");
      same(words(await other.enqueue("request", jobs)), expected, "the repeated answer");
      same(shown(await drain(queue)), shown([of("a"), of("b", { id: "y" })]), "the jobs");
    },
  },
  {
    name: "keyed ids: with untilStarted, the key holds the id while its job waits",
    needs: ["full"],
    async run({ queue, other }) {
      const unique = "untilStarted";
      await put(queue, of("a", { unique }));
      await isHeldByA(other, "ready", { unique });
      await settle(queue, await take(queue), { kind: "retry", delayMs: 0 });
      await isHeldByA(other, "returned to the queue", { unique });
      await takeOne(queue);
      same(await answersTo(other, of("b", { unique })), ["added"], "after the start");
    },
  },
  {
    name: "keyed ids: latest never replaces a job of another key",
    needs: ["full"],
    async run({ queue, other }) {
      const latest = (key: string | undefined, more?: Partial<NewJob>) =>
        of(key, { unique: "latest", ...more });
      await put(queue, latest("a", { delayMs: LONG_MS }));
      same(await answersTo(other, latest("b"), latest("a")), ["other key", "added"], "delayed");
      const last = latest("a", { body: "last" });
      same(words(await put(other, last, latest("b"))), ["added", "other key"], "in one request");
      const held = await take(queue);
      same(shown(held), shown([last]), "the jobs");
      same(await answersTo(other, latest("b")), ["added"], "after the start");
      await settle(queue, held, ACK);
      same(await answersTo(other, latest(undefined), latest("c")), ["added", "added"], "without a key");
      same(shown(await drain(queue)), shown([of("c")]), "the last jobs");
    },
  },
  {
    name: "keyed ids: replacesDone does not take the id from another key",
    needs: ["full"],
    async run({ queue, other }) {
      await put(queue, of("a"));
      await isHeldByA(other, "ready", REPLACES);
      await settle(queue, await take(queue), { ...KEEP, keepIdMs: LONG_MS });
      same(await answersTo(other, of("b", REPLACES)), ["other key"], "done");
      const holder = await queue.find!("x");
      same([holder?.state, holder?.key], ["done", "a"], "the holder");
      same(await answersTo(other, of("a", REPLACES)), ["added"], "the same key");
      await settle(queue, await take(queue), DEAD);
      await isHeldByA(other, "dead", REPLACES);
    },
  },
  {
    name: "keyed ids: a follow-up of any verdict or save arrives once, without the taken id",
    needs: ["full"],
    async run({ open }) {
      const verdicts: Settlement["verdict"][] = [
        ACK,
        { kind: "save", saved: "1" },
        { kind: "retry", delayMs: LONG_MS },
        DEAD,
      ];
      for (const verdict of verdicts) {
        const { queue } = await open();
        const targets = [queue, (await open()).queue];
        const late = of("b", { headers: { trace: "t" }, body: new Uint8Array([0, 255]), delayMs: LONG_MS });
        const jobs = [late, of("c")];
        for (const target of targets) await put(target, of("a", { delayMs: LONG_MS }));
        await put(queue, "parent");
        const enqueue = targets.flatMap((target) => jobs.map((one) => followUp(target, one)));
        const settlement = { delivery: await takeOne(queue), verdict: { ...verdict, enqueue } };
        await queue.settle([settlement]);
        await queue.settle([settlement]);
        for (const target of targets) await arrived(target, jobs, verdict.kind);
      }
    },
  },
  {
    name: "keyed ids: a follow-up with latest leaves another key's job",
    needs: ["full"],
    async run({ queue }) {
      const next = of("b", { unique: "latest" });
      await put(queue, of("a", { unique: "latest", delayMs: LONG_MS }), "parent");
      await settle(queue, await take(queue), { kind: "ack", enqueue: [followUp(queue, next)] });
      await arrived(queue, [next], "latest");
    },
  },
  {
    name: "keyed ids: a job that is written with records arrives without the taken id",
    needs: ["full"],
    async run({ queue }) {
      await put(queue, of("a", { delayMs: LONG_MS }));
      const write = { name: "record", ifVersion: undefined, version: "1", value: "" };
      same(await queue.writeRecords!([write], [of("b"), of("a")]), true, "the write");
      await arrived(queue, [of("b")], "writeRecords");
    },
  },
  {
    name: "keyed ids: the last job of a group arrives without the taken id, and with the counts",
    needs: ["full"],
    async run({ open }) {
      const { queue } = await open();
      for (const target of [queue, (await open()).queue]) {
        const pending = of("b");
        await put(target, of("a", { delayMs: LONG_MS }));
        await put(queue, ...group(queue, `g-${target.name}`, 1, { target: target.name, pending }));
        await finish(queue);
        const added = await takeOne(target);
        same(shown([added]), shown([withoutTakenId(pending)]), "the added job");
        same(tiesOf(added.headers).group, counted({ size: 1, done: 1 }), "its counts");
        await settle(target, [added], ACK);
        await arrived(target, [], "a group");
      }
    },
  },
  {
    name: "keyed ids: a cancelled group leaves the finished job of another key",
    needs: ["full"],
    async run({ queue }) {
      await put(queue, of("a"));
      await settle(queue, await take(queue), KEEP);
      await put(queue, ...group(queue, "g", 1, { pending: of("b") }));
      await queue.changeGroup!({ kind: "cancel", id: "g" });
      same((await queue.find!("x"))?.state, "done", "the holder");
    },
  },
  {
    name: "keyed ids: a moved job arrives without the taken id",
    needs: ["full", "moveOut"],
    async run({ queue }) {
      await put(queue, of("a", { delayMs: LONG_MS }));
      const jobs = [of("b"), of("a")].map(({ delayMs: _, ...one }) => ({
        ...one,
        attempts: 0,
        enqueuedAt: 1,
      }));
      same(await queue.moveIn!({ id: "batch", jobs }), 1, "the number of added jobs");
      await arrived(queue, [of("b")], "moveIn");
    },
  },
  {
    name: "keyed ids: an exchange names the follow-ups that were plain duplicates",
    needs: ["full", "exchange"],
    async run({ queue }) {
      await put(queue, of("a", { delayMs: LONG_MS }), "parent");
      const enqueue = [of("b"), of("a"), of("a", { id: "y" })].map((one) => followUp(queue, one));
      const settle = [{ delivery: await takeOne(queue), verdict: { kind: "ack", enqueue } } as const];
      const { duplicates = [] } = await queue.exchange!({ settle, renew: [] });
      same(
        duplicates.map(({ queue, id }) => [queue, id]),
        [[queue.name, "x"]],
        "the duplicates",
      );
    },
  },
];
