import type { BrokerQueue, Delivery, SettleResult } from "../../src/broker.ts";
import { same } from "../assert.ts";
import { type ConformanceCase, LONG_MS } from "../case.ts";
import { DEAD, idsOf, job, put, RELEASE, RETRY, settle, take, takeOne } from "../steps.ts";

/** Appends the texts in one request. */
function append(
  queue: BrokerQueue,
  delivery: Delivery,
  ...texts: string[]
): Promise<readonly SettleResult[]> {
  return queue.settle(
    texts.map((saved) => ({ delivery, verdict: { kind: "save", saved, isAppended: true } })),
  );
}

/** Saves that add to a job's text. */
export const appendCases: readonly ConformanceCase[] = [
  {
    name: "append: adds to the text of its own job, in order",
    needs: ["save", "append"],
    async run({ queue }) {
      await put(queue, job("a", { saved: "z" }), "b", "c");
      const [a, b] = (await take(queue, 3, "lease")) as [Delivery, Delivery];
      const parts = idsOf('\n"é\t|\\', 12);
      for (const part of parts) same(await append(queue, a, part), ["done"], "the result");
      same(await append(queue, b, "2", "1"), ["done", "done"], "the results of one request");
      const texts = (await take(queue, 3, "lease")).map(({ saved }) => saved);
      same(texts, [`z${parts.join("")}`, "21", undefined], "the texts of a repeated claim");
    },
  },
  {
    name: "append: the text outlasts a release, a retry and an abandoned lease",
    needs: ["save", "append", "abandon"],
    async run({ queue }) {
      await put(queue, "a");
      for (const verdict of [RELEASE, RETRY, undefined]) {
        const held = await takeOne(queue);
        await append(queue, held, `${verdict?.kind ?? "abandon"};`);
        await (verdict ? settle(queue, [held], verdict) : queue.abandon?.([held.leaseId]));
      }
      same((await takeOne(queue)).saved, "release;retry;abandon;", "the text");
    },
  },
  {
    name: "append: it counts when the lease expires, and is lost after that",
    needs: ["save", "append"],
    async run({ open, shortMs, passShort }) {
      const { queue } = await open({ leaseMs: shortMs });
      await put(queue, job("a", { saved: "0" }));
      const first = await takeOne(queue);
      await append(queue, first, "1");
      await passShort();
      const second = await takeOne(queue);
      same(await append(queue, first, "late"), ["lost"], "an append under the old lease");
      await settle(queue, [second], RELEASE);
      await append(queue, second, "after the verdict");
      same([second.saved, (await takeOne(queue)).saved], ["01", "01"], "the next deliveries");
    },
  },
  {
    name: "append: held, dead and finished jobs show the whole text",
    needs: ["save", "append", "find", "peek", "runNow", "keepDone"],
    async run({ queue, other }) {
      const ends = { dead: DEAD, done: { kind: "ack", keep: { forMs: LONG_MS, most: 1 } } } as const;
      await put(queue, job("a", { saved: "0" }));
      let text = "0";
      for (const end of ["dead", "done"] as const) {
        const held = await takeOne(queue);
        await append(queue, held, end);
        text += end;
        for (const state of ["held", end] as const) {
          if (state === end) await settle(queue, [held], ends[end]);
          same((await other.find!("a"))?.saved, text, `find of a ${state} job`);
          same((await other.peek!(state, 1))[0]?.saved, text, `peek of a ${state} job`);
        }
        await other.runNow!("a");
      }
    },
  },
  {
    name: "append: a verdict's text and a greater save replace all of it",
    needs: ["save", "append"],
    async run({ queue }) {
      await put(queue, job("a", { saved: "1" }));
      const first = await takeOne(queue);
      for (const saved of ["3", "2"]) {
        await append(queue, first, `, before ${saved}`);
        await queue.settle([{ delivery: first, verdict: { kind: "save", saved } }]);
      }
      await settle(queue, [first], RELEASE);
      const second = await takeOne(queue);
      same(second.saved, "3, before 2", "after a greater and a smaller save");
      await append(queue, second, "more");
      await settle(queue, [second], { kind: "release", saved: "0" });
      same((await takeOne(queue)).saved, "0", "after a verdict with a text");
    },
  },
];
