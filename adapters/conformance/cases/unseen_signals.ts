/**
 * Cases for signals that a worker has not seen. See `Commit.seen`.
 *
 * @module
 */
import type { Verdict } from "../../../src/broker.ts";
import { same } from "../assert.ts";
import { type ConformanceCase, LONG_MS } from "../run_cases.ts";
import { ref, stateOf } from "../signal_steps.ts";
import { ACK, DEAD, ids, idsOf, job, leaseId, put, RELEASE, RETRY, settle, take, takeOne } from "../steps.ts";

const KEEP: Verdict = { kind: "ack", keep: { forMs: LONG_MS, most: 100 } };

export const unseenSignalCases: readonly ConformanceCase[] = [
  {
    name: "unseen signals: with unlessDead, a dead letter takes no new signal",
    needs: ["full"],
    async run({ queue, other }) {
      const signal = (name: string, unlessDead: boolean) => other.signal?.("a", name, "1", 0, unlessDead);
      await put(queue, job("a", { saved: "1" }));
      same(await signal("x", true), "delivered", "while it lives");
      await settle(queue, [await takeOne(queue)], DEAD);
      const results = [await signal("x", true), await signal("y", true), await signal("y", false)];
      same(results, ["repeated", "dead", "delivered"], "afterwards");
    },
  },
  {
    name: "unseen signals: a save takes effect, and reports them",
    needs: ["full"],
    async run({ broker, queue, other }) {
      await put(queue, "a");
      const delivery = await takeOne(queue);
      const isAppended = broker.capabilities.has("append");
      const save = (saved: string, seen?: number) =>
        queue.settle([{ delivery, verdict: { kind: "save", saved, isAppended, seen } }]);
      same(await save("1", 0), ["done"], "before the signal");
      await other.signal?.("a", "x", "1");
      same(await save("2", 0), ["unseen"], "after it");
      same((await other.find?.("a"))?.saved, isAppended ? "12" : "2", "the text");
      same([await save("3", 1), await save("4")], [["done"], ["done"]], "once it is seen, and without seen");
    },
  },
  {
    name: "unseen signals: an ack or a dead letter has no effect, however often it comes",
    needs: ["full"],
    async run({ broker, open }) {
      for (const ending of [ACK, KEEP, DEAD]) {
        const { queue, other } = await open();
        const record = { name: "r", version: "1", value: "old" };
        await put(queue, job("a", { saved: "1", records: [record] }));
        const held = await takeOne(queue);
        await other.signal?.("a", "x", "1");
        const bare = { ...ending, seen: 0 };
        const verdict: Verdict = {
          ...bare,
          saved: "2",
          isAppended: broker.capabilities.has("append"),
          writes: [{ name: "r", version: "2", value: "new" }],
          enqueue: [{ queue: queue.name, job: job("next"), dedupeWindowMs: 0 }],
        };
        for (const one of [bare, verdict, verdict])
          same(await settle(queue, [held], one), ["unseen"], "the result");
        same(await queue.renew([held.leaseId]), ["held"], "the lease");
        same((await other.readRecords?.({ kind: "named", names: ["r"] }))?.records, [record], "the record");
        same(await settle(queue, [held], { kind: "retry", delayMs: 0, isFree: true }), ["done"], "a retry");
        const again = await take(queue);
        same(
          again.map(({ id, attempt, saved, signals }) => [id, attempt, saved, signals]),
          [["a", 1, "1", [["x", "1"]]]],
          "the next claim",
        );
        same(await settle(queue, again, bare), ["unseen"], "a signal from before the claim");
        for (const _ of [1, 2])
          same(await settle(queue, again, { ...verdict, seen: 1 }), ["done"], "once it is seen");
        same(ids(await take(queue)), ["next"], "the follow-up");
      }
    },
  },
  {
    name: "unseen signals: an answer counts, and a retry or a release is never refused",
    needs: ["full"],
    async run({ queue, open }) {
      await put(queue, job("a", { saved: "1" }));
      const held = await take(queue);
      const { queue: senders } = await open();
      await put(senders, "b");
      await settle(senders, await take(senders), {
        ...ACK,
        messages: [{ ...ref(queue, "a"), kind: "answer", value: "1" }],
      });
      same(await settle(queue, held, { ...KEEP, seen: 0 }), ["unseen"], "the ack");
      same(await settle(queue, held, { ...RETRY, seen: 0 }), ["done"], "the retry");
      same(await settle(queue, await take(queue), { ...RELEASE, seen: 0 }), ["done"], "the release");
    },
  },
  {
    name: "unseen signals: the rest of an exchange takes effect",
    needs: ["full", "exchange"],
    async run({ queue, other }) {
      await put(queue, "a", "b", "c", "d");
      const held = await take(queue, 3);
      await other.signal?.("b", "x", "1");
      const request = {
        settle: held.map((delivery) => ({ delivery, verdict: { ...KEEP, seen: 0 } })),
        renew: [],
        claim: { leaseId: leaseId(), max: 5, waitMs: 0 },
      };
      for (const _ of [1, 2]) {
        const reply = await queue.exchange?.(request);
        same(
          [reply?.settled, ids(reply?.claimed?.deliveries ?? [])],
          [["done", "unseen", "done"], ["d"]],
          "the reply",
        );
      }
      same([await stateOf(other, "b"), await stateOf(other, "c")], ["held", "done"], "the states");
    },
  },
  {
    name: "unseen signals: of a signal and an ack at the same time, exactly one succeeds",
    needs: ["full"],
    async run({ queue, other }) {
      for (const [at, id] of idsOf("a", 10).entries()) {
        await put(queue, job(id, { saved: "1" }));
        const held = await take(queue);
        const early = at % 2 === 0 ? other.signal?.(id, "x", "1") : undefined;
        const [[acked], signalled] = await Promise.all([
          settle(queue, held, { ...KEEP, seen: 0 }),
          early ?? other.signal?.(id, "x", "1"),
        ]);
        same(
          signalled,
          acked === "done" ? "ended" : "delivered",
          `the signal beside an ack that was ${acked}`,
        );
      }
    },
  },
];
