import type { Delivery, JobState } from "../../../src/broker.ts";
import { rejects, same, that } from "../assert.ts";
import { PAUSE } from "../core.ts";
import { type ConformanceCase, LONG_MS, shared } from "../run_cases.ts";
import {
  ACK,
  claim,
  counts,
  DEAD,
  drain,
  ids,
  idsOf,
  job,
  leaseId,
  put,
  RELEASE,
  RETRY,
  settle,
  take,
} from "../steps.ts";

/** Looking at a queue and managing it: sizes, peek, clear, redrive, pause, memo. */
export const adminCases: readonly ConformanceCase[] = [
  {
    name: "sizes: every state is counted",
    needs: ["sizes", "delay"],
    async run({ queue, other }) {
      same(await counts(queue), { ready: 0, delayed: 0, held: 0, dead: 0, paused: false }, "at first");
      await put(queue, ...idsOf("a", 10), job("later", { delayMs: LONG_MS }));
      const deliveries = await take(queue, 6);
      await queue.settle([
        { delivery: deliveries[0] as Delivery, verdict: ACK },
        { delivery: deliveries[1] as Delivery, verdict: DEAD },
        { delivery: deliveries[2] as Delivery, verdict: { kind: "retry", delayMs: LONG_MS } },
        { delivery: deliveries[3] as Delivery, verdict: RELEASE },
      ]);
      same(await counts(other), { ready: 5, delayed: 2, held: 2, dead: 1, paused: false }, "at last");
    },
  },
  {
    name: "sizes: what came due counts as ready",
    needs: ["sizes", "delay"],
    async run({ queue, shortMs, passShort }) {
      await put(queue, job("a", { delayMs: shortMs }), job("b", { delayMs: LONG_MS }));
      await passShort();
      same(await counts(queue), { ready: 1, delayed: 1, held: 0, dead: 0, paused: false }, "the sizes");
      same(ids(await take(queue)), ["a"], "a claim");
    },
  },
  {
    name: "sizes: looking takes no lease back",
    needs: ["sizes", "peek", "fenced"],
    async run({ open, shortMs, passShort }) {
      const { queue, other } = await open({ leaseMs: shortMs });
      await put(queue, "a");
      const deliveries = await take(queue);
      await passShort();
      await other.sizes!();
      await other.peek!("ready", 10);
      await other.peek!("held", 10);
      same(await settle(queue, deliveries, ACK), ["done"], "the late ack");
    },
  },
  {
    name: "sizes: say when the next ready job was enqueued",
    needs: ["sizes", "delay"],
    async run({ queue, other, passMs }) {
      await put(queue, job("later", { delayMs: LONG_MS }));
      same((await other.sizes!()).oldestAt, undefined, "without a ready job");
      await put(queue, "a");
      await passMs(20);
      await put(queue, "b");
      for (const id of ["a", "b"]) {
        const { oldestAt } = await other.sizes!();
        const [next] = await take(queue, 1);
        same([next?.id, next?.enqueuedAt], [id, oldestAt], "the next job");
      }
      same((await other.sizes!()).oldestAt, undefined, "without any");
    },
  },
  {
    name: "queues: every connection lists all queues, in alphabetical order",
    needs: ["queues"],
    async run({ open, otherBroker, fresh }) {
      const names = [`${fresh("list")}-B`, `${fresh("list")}-a`];
      for (const name of names) await open({ name });
      const listed = await otherBroker.queues!(10_000);
      same(
        listed.filter((name) => names.includes(name)),
        names,
        "the new queues",
      );
      same(listed, [...listed].sort(), "the order");
      same(new Set(listed).size, listed.length, "the number of different names");
    },
  },
  {
    name: "peek: ready jobs in the order in which they would come, at most limit",
    needs: ["full"],
    async run({ queue, other }) {
      await put(queue, "a", "b", job("urgent", { priority: "high" }), job("idle", { priority: "low" }));
      const seen = await other.peek!("ready", 10);
      same(ids(seen), ["urgent", "a", "b", "idle"], "all");
      same(
        seen.map((one) => [one.state, one.attempts, one.priority]),
        [
          ["ready", 0, "high"],
          ["ready", 0, "normal"],
          ["ready", 0, "normal"],
          ["ready", 0, "low"],
        ],
        "state, attempts and priority",
      );
      same(ids(await queue.peek!("ready", 2)), ["urgent", "a"], "two of them");
      same(ids(await take(queue)), ["urgent", "a", "b", "idle"], "looking changed nothing");
    },
  },
  {
    name: "peek: delayed jobs by due time",
    needs: ["peek", "delay"],
    async run({ queue }) {
      await put(queue, job("b", { delayMs: 2 * LONG_MS }), job("a", { delayMs: LONG_MS }), "now");
      const seen = await queue.peek!("delayed", 10);
      same(ids(seen), ["a", "b"], "the jobs");
      const [a, b] = seen;
      that(a?.dueAt !== undefined && b?.dueAt !== undefined, "dueAt is known");
      // A server may store the jobs of one request at different times.
      const delayMs = b.dueAt - b.enqueuedAt;
      that(Math.abs(delayMs - 2 * LONG_MS) <= 5, `the later job is due after ${delayMs} ms`);
      that(Math.abs(a.dueAt - a.enqueuedAt - LONG_MS) <= 5, "dueAt is on the same clock as enqueuedAt");
      same(a.state, "delayed", "the state");
    },
  },
  {
    name: "peek: held jobs with the attempt charged",
    needs: ["peek"],
    async run({ queue }) {
      await put(queue, "a", "b", "c");
      await settle(queue, await take(queue, 1), RETRY);
      await take(queue);
      const seen = await queue.peek!("held", 10);
      same(ids(seen), ["b", "c", "a"], "the jobs");
      same(
        seen.map((one) => [one.state, one.attempts]),
        [
          ["held", 1],
          ["held", 1],
          ["held", 2],
        ],
        "state and attempts",
      );
    },
  },
  {
    name: "peek: dead letters oldest first",
    needs: ["peek"],
    async run({ queue, passMs }) {
      await put(queue, "a", "b", "c");
      const [a, b, c] = (await take(queue)) as [Delivery, Delivery, Delivery];
      for (const delivery of [b, c, a]) {
        await settle(queue, [delivery], { kind: "dead", error: `no ${delivery.id}` });
        await passMs(3);
      }
      const seen = await queue.peek!("dead", 10);
      same(
        seen.map((one) => [one.id, one.state, one.error]),
        [
          ["b", "dead", "no b"],
          ["c", "dead", "no c"],
          ["a", "dead", "no a"],
        ],
        "the dead letters",
      );
      const times = seen.map((one) => one.diedAt as number);
      same(
        times.slice().sort((x, y) => x - y),
        times,
        "the times of death",
      );
      same(ids(await queue.peek!("dead", 2)), ["b", "c"], "two of them");
    },
  },
  {
    name: "peek: the newest dead letters first",
    needs: ["peek"],
    async run({ queue, other }) {
      await put(queue, ...idsOf("a", 5));
      await settle(queue, await take(queue), DEAD);
      const newest = (limit: number) => other.peek!("dead", limit, { newestFirst: true });
      same(ids(await newest(2)), ["a5", "a4"], "two of them");
      same(ids(await newest(10)), ["a5", "a4", "a3", "a2", "a1"], "all");
    },
  },
  {
    name: "peek: a search finds a part of an id or an error, in capital or small letters",
    needs: ["peek"],
    async run({ queue, other }) {
      const errors = new Map([
        ["Order-1", 'No answer\nat "Mail_Server"'],
        ["order-2", "The disk is 100% full"],
        ["mail-1", `${"x".repeat(60)} Übel`],
      ]);
      const jobs = [...errors.keys()].map((id) => job(id, { body: "hidden", headers: { a: "hidden" } }));
      await put(queue, ...jobs);
      const find = async (search: string, state: JobState = "dead") =>
        ids(await other.peek!(state, 10, { search }));
      same(await find("ORDER", "ready"), ["Order-1", "order-2"], "ready jobs");
      for (const delivery of await take(queue)) {
        await settle(queue, [delivery], { kind: "dead", error: errors.get(delivery.id) ?? "" });
      }
      const wanted: readonly (readonly [search: string, found: readonly string[]])[] = [
        ["", ["Order-1", "order-2", "mail-1"]],
        ["oRDER", ["Order-1", "order-2"]],
        ["mail", ["Order-1", "mail-1"]],
        ['\nAT "mail_s', ["Order-1"]],
        ["nat", []],
        ["mail-s", []],
        ["0% F", ["order-2"]],
        ["1%f", []],
        [`${"X".repeat(60)} Ü`, ["mail-1"]],
        [`${"x".repeat(61)}`, []],
        ["hidden", []],
      ];
      for (const [search, found] of wanted) same(await find(search), found, JSON.stringify(search));
      const last = await other.peek!("dead", 1, { search: "order", newestFirst: true });
      same(ids(last), ["order-2"], "the newest one");
    },
  },
  {
    name: "peek: a search finds keys, and jobs of every state",
    needs: ["full"],
    async run({ queue, other }) {
      const mine = { key: "Customer-7" };
      const find = async (state: JobState) => ids(await other.peek!(state, 10, { search: "customer-7" }));
      await put(queue, job("done", mine), "x1");
      await settle(queue, await take(queue), { kind: "ack", keep: { forMs: LONG_MS, most: 10 } });
      await put(queue, job("held", mine), "x2");
      await take(queue);
      await put(queue, job("a", mine), job("b", mine), job("c", { key: "customer-8" }), "x3");
      await put(queue, job("later", { ...mine, delayMs: LONG_MS }), job("x4", { delayMs: LONG_MS }));
      same(await find("done"), ["done"], "done");
      same(await find("held"), ["held"], "held");
      same(await find("ready"), ["a", "b"], "ready, one of them in line");
      same(await find("delayed"), ["later"], "delayed");
    },
  },
  {
    name: "clear: removes only the given states, and returns the number of jobs",
    needs: ["clear", "sizes", "delay"],
    async run({ queue, other }) {
      const fill = async () => {
        await put(queue, "x", "y", "z", "held");
        const taken = await take(queue, 4);
        await settle(queue, taken.slice(0, 3), DEAD);
        await put(queue, "a", "b", job("later", { delayMs: LONG_MS }));
        return taken.slice(3);
      };
      const held = await fill();
      same(await other.clear!(["ready"]), 2, "ready");
      same(await counts(queue), { ready: 0, delayed: 1, held: 1, dead: 3, paused: false }, "without ready");
      same(await other.clear!(["dead"]), 3, "dead");
      same(await counts(queue), { ready: 0, delayed: 1, held: 1, dead: 0, paused: false }, "without dead");
      same(await other.clear!(["delayed"]), 1, "delayed");
      same(await counts(queue), { ready: 0, delayed: 0, held: 1, dead: 0, paused: false }, "without delayed");
      same(await other.clear!(["ready", "delayed", "dead"]), 0, "nothing left to clear");
      same(await settle(queue, held, ACK), ["done"], "the held one finishes");
      await fill();
      same(await other.clear!(["dead", "ready", "delayed"]), 6, "all at once");
      same(await other.clear!([]), 0, "none");
    },
  },
  {
    name: "clear: a held job may still be released and then comes again",
    needs: ["clear"],
    async run({ queue }) {
      await put(queue, "a", "b");
      const held = await take(queue, 1);
      await queue.clear!(["ready", "delayed", "dead"]);
      same(await settle(queue, held, RELEASE), ["done"], "the release");
      same(ids(await drain(queue)), ["a"], "what comes");
      await put(queue, "c");
      same(ids(await drain(queue)), ["c"], "the queue goes on");
    },
  },
  {
    name: "redrive: dead letters come back, oldest first, no attempt charged",
    needs: ["redrive", "sizes"],
    async run({ queue, other }) {
      await put(queue, "a", "b", "c");
      await settle(queue, await take(queue), RETRY);
      await settle(queue, await take(queue), DEAD);
      await put(queue, "d");
      same(await other.redrive!({ limit: 100 }), 3, "how many");
      same(await counts(queue), { ready: 4, delayed: 0, held: 0, dead: 0, paused: false }, "the sizes");
      const again = await take(queue);
      same(ids(again).sort(), ["a", "b", "c", "d"], "the jobs");
      same(ids(again.filter((one) => one.id !== "d")), ["a", "b", "c"], "their order");
      that(
        again.every((one) => one.attempt === 1 && !one.suspect),
        "attempts start anew",
      );
      same(await other.redrive!({ limit: 100 }), 0, "nothing left");
    },
  },
  {
    name: "redrive: by ids, and at most limit",
    needs: ["redrive", "peek"],
    async run({ queue }) {
      await put(queue, ...idsOf("a", 6));
      await settle(queue, await take(queue), DEAD);
      same(await queue.redrive!({ ids: ["a5", "a2", "none"], limit: 100 }), 2, "two by id");
      same(ids(await drain(queue)), ["a2", "a5"], "those two came");
      same(await queue.redrive!({ limit: 3 }), 3, "three by limit");
      same(ids(await drain(queue)), ["a1", "a3", "a4"], "the oldest came");
      same(await queue.redrive!({ ids: [], limit: 100 }), 0, "none by id");
      same(ids(await queue.peek!("dead", 10)), ["a6"], "the rest is dead still");
    },
  },
  {
    name: "redrive: keeps the priority",
    needs: ["full"],
    async run({ queue }) {
      await put(queue, job("urgent", { priority: "high" }));
      await settle(queue, await take(queue), DEAD);
      await put(queue, "a");
      await queue.redrive!({ limit: 1 });
      same(ids(await take(queue)), ["urgent", "a"], "the claim");
    },
  },
  shared(PAUSE),
  {
    name: "pause: held jobs go on, and a lost reply can still be had",
    needs: ["pause"],
    async run({ queue, other }) {
      await put(queue, "a", "b", "c");
      const id = leaseId();
      const deliveries = await take(queue, 3, id);
      await other.pause!();
      same(await queue.renew([id]), ["held"], "the renewal");
      same(await take(queue, 3, id), deliveries, "the claim sent again");
      same(await settle(queue, deliveries.slice(0, 2), ACK), ["done", "done"], "the acks");
      same(await settle(queue, deliveries.slice(2), RELEASE), ["done"], "the release");
      same(await take(queue), [], "a new claim");
      await other.resume!();
      same(ids(await take(queue)), ["c"], "after the resume");
    },
  },
  {
    name: "pause: survives the closing of every connection that knew of it",
    needs: ["pause", "sizes"],
    async run({ open, connect, fresh }) {
      const name = fresh("paused");
      const settings = { leaseMs: LONG_MS, requestTimeoutMs: 10_000, dedupeWindowMs: LONG_MS };
      const first = connect();
      const there = first.queue(name, settings);
      await there.open();
      await put(there, "a");
      await there.pause!();
      await first.close();
      const { queue } = await open({ name });
      same((await queue.sizes!()).paused, true, "it is paused still");
      same(await take(queue), [], "a claim");
      await queue.resume!();
      same(ids(await take(queue)), ["a"], "after the resume");
    },
  },
  {
    name: "pause: nothing is in sight while it lasts",
    needs: ["pause", "delay"],
    async run({ queue, shortMs, passShort }) {
      await put(queue, job("a", { delayMs: shortMs }));
      await queue.pause!();
      await passShort();
      const { deliveries, nextDueMs } = await claim(queue, 4);
      same(deliveries, [], "the claim");
      // Were it 0, a loop that goes by it would spin until somebody resumes the queue.
      that(nextDueMs === undefined || nextDueMs > 0, `nextDueMs is ${nextDueMs}`);
    },
  },
  {
    name: "memo: is kept with the queue, and opening reads it",
    needs: ["memo", "exchange"],
    async run({ queue, other }) {
      const read = async (connection = queue) => {
        await connection.open();
        return connection.memo;
      };
      same(await read(), undefined, "at first");
      const memo = '{"average":12.5} ~!|';
      await queue.exchange!({ settle: [], renew: [], remember: memo });
      same(await read(), memo, "then");
      same(await read(other), memo, "over another connection");
      await other.exchange!({ settle: [], renew: [], remember: "x".repeat(256) });
      same(await read(), "x".repeat(256), "replaced");
      await queue.exchange!({ settle: [], renew: [] });
      same(await read(), "x".repeat(256), "an exchange without one leaves it");
    },
  },
  {
    name: "memo: one too long or not printable is refused",
    needs: ["memo", "exchange"],
    async run({ queue }) {
      for (const remember of ["x".repeat(257), "a\nb", "ä"]) {
        await rejects(
          queue.exchange!({ settle: [], renew: [], remember }),
          "RangeError",
          ["remember"],
          "the exchange",
        );
      }
    },
  },
];
