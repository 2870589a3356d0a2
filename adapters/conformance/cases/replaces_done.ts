/**
 * Cases for `NewJob.replacesDone`.
 *
 * @module
 */
import type { BrokerQueue, NewJob } from "../../../src/broker.ts";
import { same } from "../assert.ts";
import { type ConformanceCase, LONG_MS } from "../run_cases.ts";
import { signalsOf, stateOf, waitFor } from "../signal_steps.ts";
import { ACK, DEAD, ids, job, put, settle, take } from "../steps.ts";

const KEEP = { kind: "ack", keep: { forMs: LONG_MS, most: 10 }, keepIdMs: LONG_MS } as const;
const FIRST: NewJob = job("a", { dedupe: true, saved: "1" });
const NEXT: NewJob = { ...FIRST, replacesDone: { doneAt: Number.MAX_SAFE_INTEGER } };

async function isAdded(queue: BrokerQueue, one: NewJob): Promise<boolean> {
  return (await put(queue, one))[0]?.duplicate === false;
}

export const replacesDoneCases: readonly ConformanceCase[] = [
  {
    name: "replacesDone: the new job takes the place of the finished one",
    needs: ["full"],
    async run({ open }) {
      for (const first of [FIRST, NEXT, { ...FIRST, dedupe: false }]) {
        const { queue, other } = await open();
        await put(queue, first);
        await other.signal?.("a", "x", "old");
        await settle(queue, await take(queue), KEEP);
        const doneAt = (await other.find?.("a"))?.doneAt ?? 0;
        same(
          await isAdded(other, { ...NEXT, replacesDone: { doneAt: doneAt - 1 } }),
          false,
          "a stale enqueue",
        );
        same(await isAdded(other, { ...NEXT, replacesDone: { doneAt } }), true, "the enqueue");
        same([await stateOf(queue, "a"), await queue.peek?.("done", 10)], ["ready", []], "the lookups");
        await settle(queue, await take(queue), waitFor(["y"]));
        await other.signal?.("a", "x", "new");
        same(await signalsOf(queue, "a"), [["x", "new"]], "the signals");
        same(await other.cancel?.("a"), "delayed", "the cancel");
        same(await other.signal?.("a", "y", "1"), "unknown", "a signal afterwards");
        same(await isAdded(queue, FIRST), true, "the id is free");
      }
    },
  },
  {
    name: "replacesDone: the id stays taken while its job lives, also after a redrive",
    needs: ["full"],
    async run({ open, shortMs, passShort }) {
      const { queue, other } = await open({ dedupeWindowMs: shortMs });
      const keepsOut = async (state: string): Promise<void> =>
        same([await isAdded(other, FIRST), await isAdded(other, NEXT)], [false, false], state);
      await put(queue, FIRST);
      await settle(queue, await take(queue), { ...KEEP, keepIdMs: shortMs });
      await put(queue, NEXT);
      await passShort();
      await keepsOut("ready");
      const held = await take(queue);
      await keepsOut("held");
      await settle(queue, held, waitFor([]));
      await keepsOut("delayed");
      await queue.runNow?.("a");
      await settle(queue, await take(queue), { ...DEAD, keepIdMs: shortMs });
      await queue.redrive?.({ limit: 1 });
      await passShort();
      await keepsOut("redriven within its window");
      await settle(queue, await take(queue), { ...DEAD, keepIdMs: shortMs });
      await passShort();
      same(await isAdded(other, NEXT), false, "dead");
      await queue.runNow?.("a");
      await keepsOut("redriven after its window");
    },
  },
  {
    name: "replacesDone: callers at the same time add one job, and a repeated request none",
    needs: ["full"],
    async run({ queue, other }) {
      for (const verdict of [KEEP, ACK, KEEP, KEEP]) {
        const added = await Promise.all([queue, other, queue, other].map((one) => isAdded(one, NEXT)));
        const held = await take(queue);
        same([added.filter(Boolean).length, ids(held)], [1, ["a"]], "the jobs");
        await settle(queue, held, verdict);
      }
      await queue.enqueue("again", [NEXT]);
      await settle(queue, await take(queue), KEEP);
      await queue.enqueue("again", [NEXT]);
      same([await take(queue), await stateOf(queue, "a")], [[], "done"], "after the repeat");
    },
  },
  {
    name: "replacesDone: a signal and a cancel also reach a later job without dedupe",
    needs: ["full"],
    async run({ queue }) {
      await put(queue, FIRST);
      await settle(queue, await take(queue), KEEP);
      await put(queue, { ...FIRST, dedupe: false });
      same(
        [await queue.signal?.("a", "x", "1"), await queue.cancel?.("a")],
        ["delivered", "ready"],
        "the calls",
      );
    },
  },
];
