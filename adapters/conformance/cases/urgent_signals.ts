/**
 * Cases for urgent signals. See `URGENT` in `src/port/signals.ts`.
 *
 * @module
 */
import { type BrokerQueue, URGENT } from "../../../src/broker.ts";
import { same } from "../assert.ts";
import type { CaseContext, ConformanceCase, OpenOptions } from "../run_cases.ts";
import { ref, waitFor } from "../signal_steps.ts";
import { ACK, drain, ids, idsOf, job, put, RELEASE, RETRY, settle, take, takeDue } from "../steps.ts";

const rate = { jobs: 1, perMs: 86_400_000 } as const;

/** Returns a queue in which `a`, `b` and `c` wait behind a used-up rate. */
async function usedUp({ open }: CaseContext, rules: OpenOptions["rules"]): Promise<BrokerQueue> {
  const { queue } = await open({ rules });
  const key = rules?.perKey && "k";
  await put(queue, ...["first", "a", "b", "c"].map((id) => job(id, { key, saved: "1", priority: "low" })));
  same(ids(await drain(queue)), ["first"], "the rate");
  return queue;
}

async function urge(queue: BrokerQueue, ...some: string[]): Promise<void> {
  for (const id of some) await queue.signal?.(id, "stop", `${URGENT}1`);
}

async function staysUrgent(context: CaseContext, rules: OpenOptions["rules"]): Promise<void> {
  const queue = await usedUp(context, rules);
  await queue.signal?.("a", "x", `1 ${URGENT}`);
  await urge(queue, "b");
  let held = await take(queue);
  same(
    held.map(({ id, attempt, priority }) => [id, attempt, priority]),
    [["b", 1, "low"]],
    "after the signal",
  );
  for (const verdict of [RELEASE, RETRY, { ...RETRY, delayMs: context.shortMs }]) {
    await settle(queue, held, verdict);
    if ("delayMs" in verdict && verdict.delayMs > 0) await context.passShort();
    held = await takeDue(queue, 1);
    same(ids(held), ["b"], `after a ${verdict.kind}`);
  }
  await settle(queue, held, waitFor(["y"], { seen: 1 }));
  same(await take(queue), [], "during its wait");
  await queue.signal?.("b", "y", "1");
  held = await take(queue);
  same(
    held.map(({ id, attempt }) => [id, attempt]),
    [["b", 3]],
    "after its wait",
  );
  const messages = [{ ...ref(queue, "a"), kind: "answer", value: URGENT }] as const;
  await settle(queue, held, { ...waitFor([], { seen: 2, forgets: ["stop"] }), delayMs: 0, messages });
  same(ids(await drain(queue)), ["a"], "after it forgot the signal, and sent an urgent answer");
  await context.open({ name: queue.name, rules: {} });
  same(ids(await takeDue(queue, 2)), ["c", "b"], "without the rate");
}

export const urgentSignalCases: readonly ConformanceCase[] = [
  {
    name: "urgent signals: a job passes the queue's rate until it forgets the signal",
    needs: ["full"],
    run: (context) => staysUrgent(context, { rate }),
  },
  {
    name: "urgent signals: a job passes its key's rate and line",
    needs: ["full"],
    run: (context) => staysUrgent(context, { perKey: { rate } }),
  },
  {
    name: "urgent signals: a job in a long queue still counts once, and waits for a pause",
    needs: ["full"],
    async run(context) {
      const queue = await usedUp(context, { rate });
      await urge(queue, "b");
      await put(queue, ...idsOf("x", 600).map((id) => job(id, { priority: "low" })));
      same(
        [(await queue.sizes?.())?.ready, (await queue.peek?.("ready", 700))?.length],
        [603, 603],
        "the ready jobs",
      );
      await queue.pause?.(rate.perMs);
      same(await take(queue), [], "during the pause");
      await queue.resume?.();
      same(ids(await drain(queue)), ["b"], "after it");
      await urge(queue, "c");
      same([await queue.clear?.(["ready"]), await take(queue)], [602, []], "a clear");
    },
  },
  {
    name: "urgent signals: strict order holds",
    needs: ["full"],
    async run(context) {
      for (const rules of [{ perKey: { rate, ordered: true } }, { rate, perKey: { ordered: true } }]) {
        const queue = await usedUp(context, rules);
        await urge(queue, "b");
        same(await take(queue), [], "before its turn");
        await urge(queue, "a");
        same(ids(await drain(queue)), ["a", "b"], "in its turn");
      }
    },
  },
  {
    name: "urgent signals: no more jobs run than the queue or the key allows",
    needs: ["full"],
    async run(context) {
      const loose = { jobs: 1_000, perMs: 1 };
      for (const rules of [{ running: 1, perKey: {} }, { perKey: { running: 1 } }]) {
        const queue = await usedUp(context, { ...rules, perKey: { ...rules.perKey, rate } });
        await urge(queue, "b", "c");
        const held = await take(queue);
        same([held.length, await take(queue)], [1, []], "two urgent jobs");
        await context.open({ name: queue.name, rules: { ...rules, rate: loose } });
        await context.passMs(5);
        same(await take(queue), [], "the job that was up next");
        await settle(queue, held, ACK);
        same(ids([...held, ...(await drain(queue))]).sort(), ["a", "b", "c"], "all jobs");
      }
    },
  },
];
