import type { BrokerQueue, Delivery, SettleResult } from "../../../src/broker.ts";
import { same } from "../assert.ts";
import { type ConformanceCase, LONG_MS } from "../run_cases.ts";
import { waitFor } from "../signal_steps.ts";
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

/** Saves and verdicts that add to a job's text. */
export const appendCases: readonly ConformanceCase[] = [
  {
    name: "append: adds to the text of its own job, in order",
    needs: ["full", "append"],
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
    needs: ["full", "append", "abandon"],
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
    needs: ["full", "append"],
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
    needs: ["full", "append"],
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
    needs: ["full", "append"],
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
  {
    name: "append: each verdict adds its text behind the saves, once",
    needs: ["full", "append"],
    async run({ queue }) {
      const kept = { kind: "ack", keep: { forMs: LONG_MS, most: 1 } } as const;
      await put(queue, "a");
      let text = "";
      for (const [round, plain] of [RELEASE, RETRY, RELEASE, RETRY, DEAD, kept].entries()) {
        const held = await takeOne(queue);
        const saved = `\n"é\t${plain.kind}\\`;
        if (round > 1) await append(queue, held, "save");
        text += round > 1 ? `save${saved}` : saved;
        for (const which of ["", "repeated "]) {
          const results = await settle(queue, [held], { ...plain, saved, isAppended: true });
          same(results, ["done"], `the result of a ${which}${plain.kind}`);
          same((await queue.find!("a"))?.saved, text, `the text after a ${which}${plain.kind}`);
        }
        await queue.runNow!("a");
      }
    },
  },
  {
    name: "append: a verdict that is lost adds nothing, and the others of its request get their own results",
    needs: ["full", "append", "abandon"],
    async run({ queue }) {
      await put(queue, job("a", { saved: "a" }), job("b", { saved: "b" }), job("c", { saved: "c" }));
      const held = [await takeOne(queue), await takeOne(queue), await takeOne(queue)] as const;
      await queue.abandon!([held[1].leaseId]);
      const verdict = { kind: "release", saved: "+", isAppended: true } as const;
      const results = await queue.settle(held.map((delivery) => ({ delivery, verdict })));
      same(results, ["done", "lost", "done"], "the results");
      same((await take(queue, 3)).map(({ saved }) => saved).sort(), ["a+", "b", "c+"], "the texts");
    },
  },
  {
    name: "append: a job that waits wakes with its whole text",
    needs: ["full", "append"],
    async run({ queue }) {
      await put(queue, job("a", { saved: "0" }));
      await queue.signal!("a", "early", "1");
      const held = await takeOne(queue);
      await append(queue, held, "1");
      await settle(queue, [held], { ...waitFor(["go"], { seen: 1 }), saved: "2", isAppended: true });
      same(await take(queue), [], "before the signal");
      await queue.signal!("a", "go", "1");
      const { saved, signals } = await takeOne(queue);
      same([saved, signals?.length], ["012", 2], "the text and the number of signals");
    },
  },
];
