/**
 * Cases for stored groups. See `src/port/groups.ts`.
 *
 * @module
 */
import type { NewGroup, NewJob, Verdict } from "../../../src/broker.ts";
import { same } from "../assert.ts";
import { counted, countsOf, finish, group, outcomeOf } from "../group_steps.ts";
import type { ConformanceCase } from "../run_cases.ts";
import { bytes, counts, DEAD, ids, job, put, RETRY, settle, take, takeOne } from "../steps.ts";

const DONE: Verdict = { kind: "ack", member: "done" };
const DAY_MS = 86_400_000;

export const groupCases: readonly ConformanceCase[] = [
  {
    name: "groups: the pending job comes once, with its options and the counts",
    needs: ["full"],
    async run({ queue, other }) {
      const pending: Partial<NewJob> = {
        body: new Uint8Array([0, 255]),
        headers: { trace: '"eddy-after":"' },
        priority: "high",
        key: '"eddy-after":"',
      };
      const members = group(queue, "g", 3, { pending });
      await queue.enqueue("request", members);
      await settle(queue, await take(queue), RETRY);
      const deliveries = await take(queue);
      await settle(queue, deliveries.slice(0, 2), DONE);
      await settle(other, deliveries.slice(0, 2), DONE);
      same(await countsOf(other, "g"), counted({ size: 3, done: 2 }), "the counts after repeated acks");
      same(ids(await take(queue)), [], "before the last ack");
      await settle(queue, deliveries.slice(2), { kind: "ack", member: "expired" });
      await queue.enqueue("request", members);
      same(await queue.groups!({ after: "", limit: 10 }), [], "the groups after a late copy of the enqueue");
      same(await outcomeOf(queue, "g"), counted({ size: 3, done: 2, expired: 1 }), "the outcome");
      const added = (await take(queue)).map((one) => [
        [...bytes(one.body)],
        one.headers.trace,
        one.priority,
        one.key,
      ]);
      same(added, [[[0, 255], pending.headers?.trace, "high", pending.key]], "the added jobs");
    },
  },
  {
    name: "groups: last as long as their members",
    needs: ["full", "simulatedTime"],
    async run({ queue, passMs }) {
      await put(queue, ...group(queue, "g", 2));
      await finish(queue);
      await settle(queue, await take(queue), DEAD);
      await passMs(400 * DAY_MS);
      await queue.redrive!({ limit: 1 });
      await finish(queue);
      same(await outcomeOf(queue, "g"), counted({ size: 2, done: 2 }), "the outcome");
    },
  },
  {
    name: "groups: wait for dead members until they are done",
    needs: ["full"],
    async run({ queue }) {
      await put(queue, ...group(queue, "g", 2));
      await settle(queue, await take(queue), DEAD);
      same(await countsOf(queue, "g"), counted({ size: 2, dead: 2 }), "the counts with dead members");
      await queue.runNow!("g2");
      await queue.redrive!({ limit: 10 });
      same(await countsOf(queue, "g"), counted({ size: 2 }), "the counts after the redrive");
      await settle(queue, await take(queue), DONE);
      same(await outcomeOf(queue, "g"), counted({ size: 2, done: 2 }), "the outcome");
    },
  },
  {
    name: "groups: can continue without dead members, and count each member once",
    needs: ["full"],
    async run({ queue }) {
      await put(queue, ...group(queue, "g", 3, { onDead: "continue" }));
      await settle(queue, await take(queue, 2), DEAD);
      await queue.cancel!("g1");
      await queue.redrive!({ limit: 1 });
      await finish(queue);
      same(await outcomeOf(queue, "g"), "pending", "the outcome while a redriven member waits");
      await settle(queue, await take(queue), DEAD);
      same(await outcomeOf(queue, "g"), counted({ size: 3, done: 1, dead: 2 }), "the outcome");
      await takeOne(queue);
      await queue.redrive!({ limit: 1 });
      await finish(queue);
      same([await take(queue), await countsOf(queue, "g")], [[], undefined], "after a late redrive");
    },
  },
  {
    name: "groups: a policy can cancel the group, and the other members go on",
    needs: ["full"],
    async run({ queue }) {
      await put(
        queue,
        ...group(queue, "d", 2, { onDead: "cancel" }),
        ...group(queue, "c", 2),
        ...group(queue, "x", 1, { members: { delayMs: DAY_MS } }),
      );
      await settle(queue, await take(queue, 1), DEAD);
      await queue.cancel!("c1");
      await queue.clear!(["delayed"]);
      same([await finish(queue), await finish(queue)], ["d2", "c2"], "the other members");
      for (const id of ["d", "c", "x"]) same(await outcomeOf(queue, id), "gone", `the outcome of ${id}`);
      same(await queue.groups!({ after: "", limit: 10 }), [], "the groups");
    },
  },
  {
    name: "groups: can continue without members that are cancelled or cleared in any state",
    needs: ["full"],
    async run({ queue }) {
      await put(queue, ...group(queue, "g", 9, { onCancelled: "continue", members: { key: "k" } }));
      await settle(queue, await take(queue, 2), DEAD);
      await settle(queue, await take(queue, 2), { kind: "retry", delayMs: DAY_MS });
      const held = await take(queue, 1);
      for (const id of ["g1", "g3", "g5", "g6", "g9", "g9"]) await queue.cancel!(id);
      await settle(queue, held, DONE);
      same(await countsOf(queue, "g"), counted({ size: 9, dead: 1, cancelled: 5 }), "the counts");
      same(await queue.clear!(["ready", "delayed", "dead"]), 4, "the number of cleared jobs");
      same(await outcomeOf(queue, "g"), counted({ size: 9, cancelled: 9 }), "the outcome");
    },
  },
  {
    name: "groups: a pending job can be found, cancelled and run now",
    needs: ["full"],
    async run({ queue, open, passShort }) {
      const { queue: target } = await open();
      for (const id of ["a", "b", "c"]) await put(queue, ...group(queue, id, 2, { target: target.name }));
      // Messages between two databases take a moment.
      await passShort();
      const found = await target.find!("after-a");
      same(
        [found?.state, found?.dueAt, found?.attempts, found?.body],
        ["delayed", undefined, 0, "after-a"],
        "the pending job",
      );
      same(await target.find!("after-a", ["ready", "done"]), undefined, "in other states");
      same(await queue.find!("after-a"), undefined, "in the queue of the members");
      same([(await counts(target)).delayed, await target.clear!(["delayed"])], [0, 0], "the delayed jobs");
      same(await target.groups!({ after: "", limit: 10 }), [], "the groups of the pending job's queue");
      await finish(queue);
      same(
        [await target.runNow!("after-a"), await target.cancel!("after-b")],
        ["delayed", "delayed"],
        "their states",
      );
      const cancel = () => queue.changeGroup!({ kind: "cancel", id: "c" });
      same([await cancel(), await cancel()], [true, false], "the results of two cancels");
      await passShort();
      same(await queue.groups!({ after: "", limit: 10 }), [], "the groups");
      await settle(queue, await take(queue), DONE);
      same(await outcomeOf(target, "a"), counted({ size: 2, done: 1 }), "the outcome");
      same([await outcomeOf(target, "b"), await outcomeOf(target, "c")], ["gone", "gone"], "the others");
      same(ids(await take(target)), ["after-a"], "the added jobs");
    },
  },
  {
    name: "groups: a pending job comes after an unfinished job with its id, and before an ended one",
    needs: ["full"],
    async run({ queue }) {
      await put(queue, "after-g", ...group(queue, "g", 1));
      same((await queue.find!("after-g"))?.state, "ready", "the state beside a ready job");
      await settle(queue, await take(queue, 1), DEAD);
      same((await queue.find!("after-g"))?.state, "delayed", "the state beside a dead letter");
      same(
        [await queue.cancel!("after-g"), await queue.cancel!("after-g")],
        ["delayed", "dead"],
        "two cancels",
      );
    },
  },
  {
    name: "groups: are listed in pages",
    needs: ["full"],
    async run({ queue }) {
      for (const id of ["b", "C", "a"]) await put(queue, ...group(queue, id, 1));
      same(ids(await queue.groups!({ after: "", limit: 2 })), ["C", "a"], "the first page");
      const [last, ...others] = await queue.groups!({ after: "a", limit: 2 });
      same([last?.whenDone, others], [group(queue, "b", 1)[0]?.opens?.whenDone, []], "the second page");
    },
  },
  {
    name: "groups: an outer one waits for the pending jobs of inner ones",
    needs: ["full"],
    async run({ queue }) {
      await put(queue, ...group(queue, "o", 2));
      await finish(queue, ...group(queue, "a", 1), ...group(queue, "b", 1));
      await finish(queue, ...group(queue, "c", 1));
      for (const id of ["a1", "b1", "c1", "after-a", "after-b", "after-c"]) {
        same(await outcomeOf(queue, "o"), "pending", `the outcome before ${id}`);
        same(await finish(queue), id, "the next job");
      }
      same(await outcomeOf(queue, "o"), counted({ size: 3, done: 3 }), "the outcome");
    },
  },
  {
    name: "groups: an outer one does not wait for a job that never comes",
    needs: ["full"],
    async run({ queue }) {
      await put(
        queue,
        ...group(queue, "o", 1, { onCancelled: "continue" }),
        job("after-taken", { dedupe: true, delayMs: DAY_MS }),
      );
      await finish(
        queue,
        ...group(queue, "taken", 1, { pending: { dedupe: true } }),
        ...group(queue, "latest", 1, { pending: { dedupe: true, unique: "latest", delayMs: DAY_MS } }),
        ...group(queue, "member", 1),
        ...group(queue, "pending", 1),
      );
      await queue.cancel!("member1");
      await queue.cancel!("after-pending");
      await settle(queue, await take(queue), DONE);
      same(await outcomeOf(queue, "o"), counted({ size: 4, done: 2, cancelled: 2 }), "the outcome");
    },
  },
  {
    name: "groups: one that moves completes only when its counts have arrived",
    needs: ["full"],
    async run({ queue }) {
      await put(queue, ...group(queue, "out", 1));
      await queue.changeGroup!({ kind: "leave", id: "out" });
      await finish(queue);
      same((await queue.groups!({ id: "out" }))[0]?.moving, "out", "the mark at the old broker");
      await queue.changeGroup!({ kind: "forget", id: "out" });
      same(await outcomeOf(queue, "out"), "gone", "the outcome at the old broker");

      const [first, ...moved] = group(queue, "in", 3);
      const copy: NewGroup = { ...(first?.opens as NewGroup), counts: counted({}), moving: "in" };
      const open = () => queue.changeGroup!({ kind: "open", id: "in", group: copy });
      const arrive = () =>
        queue.changeGroup!({ kind: "arrive", id: "in", counts: counted({ size: 3, done: 1 }) });
      await open();
      await put(queue, ...moved);
      await finish(queue);
      for (const change of [open, arrive, arrive]) same(await change(), true, "the result of a change");
      same(await countsOf(queue, "in"), counted({ size: 3, done: 2 }), "the counts");
      await finish(queue);
      same(await outcomeOf(queue, "in"), counted({ size: 3, done: 3 }), "the outcome");
    },
  },
  {
    name: "groups: one that has moved adds its pending job to another queue",
    needs: ["full"],
    async run({ queue, open, passShort }) {
      const { queue: target } = await open();
      for (const id of ["a", "b"]) {
        const [first, last] = group(queue, id, 2, { target: target.name }) as [NewJob, NewJob];
        const copy: NewGroup = { ...(first.opens as NewGroup), counts: counted({}), moving: "in" };
        await queue.changeGroup!({ kind: "open", id, group: copy });
        await put(queue, last);
        await queue.changeGroup!({ kind: "arrive", id, counts: counted({ size: 2, done: 1 }) });
      }
      await finish(queue);
      await passShort();
      await target.runNow!("after-b");
      await passShort();
      same(await outcomeOf(target, "a"), counted({ size: 2, done: 2 }), "the outcome");
      same(await outcomeOf(target, "b"), counted({ size: 2, done: 1 }), "the outcome after runNow");
    },
  },
];
