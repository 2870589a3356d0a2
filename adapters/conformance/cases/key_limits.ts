/**
 * Cases for `limitKey` and `limitedKeys`.
 *
 * @module
 */
import { type BrokerQueue, MAX_LIMITED_KEYS, type Rate, URGENT } from "../../../src/broker.ts";
import { same } from "../assert.ts";
import { type ConformanceCase, LONG_MS } from "../run_cases.ts";
import { ACK, drain, ids, idsOf, ofKey, put, RELEASE, settle, take, takeDue } from "../steps.ts";

const DAILY: Rate = { jobs: 1, perMs: 86_400_000 };

/** Claims all that may run. Returns the ids in alphabetical order. */
async function taken(queue: BrokerQueue): Promise<string[]> {
  return ids(await take(queue)).sort();
}

export const keyLimitCases: readonly ConformanceCase[] = [
  {
    name: "key limits: one key is raised, lowered and reset, and the others keep the queue's rule",
    needs: ["full"],
    async run({ open }) {
      const { queue, other } = await open({ rules: { perKey: { running: 2 } } });
      await put(queue, ...ofKey("a", 9), ...ofKey("b", 3));
      const first = await take(queue);
      same(ids(first).sort(), ["a1", "a2", "b1", "b2"], "under the queue's rule");
      same(await other.limitKey?.("a", { running: 4 }), true, "the result");
      const more = await take(queue);
      same(ids(more), ["a3", "a4"], "after the raise");
      await other.limitKey?.("a", { running: 1 });
      await settle(queue, [...first.filter(({ key }) => key === "a"), ...more.slice(1)], ACK);
      same(await taken(queue), [], "while one job runs");
      await settle(queue, more.slice(0, 1), ACK);
      same(await taken(queue), ["a5"], "when none does");
      await other.limitKey?.("a");
      same(await taken(queue), ["a6"], "without its limit");
    },
  },
  {
    name: "key limits: a job that was ready before its limit was lowered or removed waits again",
    needs: ["full"],
    async run({ open }) {
      for (const lower of [{ running: 2 }, undefined]) {
        const { queue, other } = await open({ rules: { perKey: { running: 2 } } });
        await other.limitKey?.("a", { running: 9 });
        await put(queue, ...ofKey("a", 5));
        const held = await take(queue, 3);
        await put(queue, "free");
        await other.limitKey?.("a", lower);
        same(ids(await take(queue, 1)), ["free"], "while three run");
        await settle(queue, held, RELEASE);
        const again = await take(queue);
        same(ids(again), ["a1", "a2"], "after their release");
        await settle(queue, again, ACK);
        const rest = (await drain(queue)).map(({ id, attempt }) => `${id} ${attempt}`);
        same(rest, ["a5 1", "a4 1", "a3 1"], "the others, with their attempts");
      }
    },
  },
  {
    name: "key limits: they need no rule and no job, and outlast the rules of other workers",
    needs: ["full"],
    async run({ open, queue, other }) {
      await other.limitKey?.("a", { running: 1 });
      await put(queue, ...ofKey("a", 4), ...ofKey("b", 2));
      let held = await take(queue);
      same(ids(held).sort(), ["a1", "b1", "b2"], "the first claim");
      same((await queue.sizes?.())?.rules, undefined, "the queue's rules");
      for (const [at, rules] of [undefined, { perKey: { running: 5 } }, {}].entries()) {
        await open({ name: queue.name, rules });
        same(await taken(queue), [], "while a job runs");
        await settle(queue, held, ACK);
        held = await take(queue);
        same(ids(held), [`a${at + 2}`], `under ${JSON.stringify(rules)}`);
      }
      same(await queue.limitedKeys?.(), [{ key: "a", running: 1 }], "the list");
    },
  },
  {
    name: "key limits: a key's own rate replaces the queue's, and a looser one counts for waiting jobs",
    needs: ["full"],
    async run({ open, queue, other, shortMs, passShort }) {
      await other.limitKey?.("a", { rate: DAILY });
      await put(queue, ...ofKey("a", 4), ...ofKey("b", 2));
      same(ids(await drain(queue)).sort(), ["a1", "b1", "b2"], "under its rate");
      for (const rules of [{ perKey: { rate: DAILY } }, {}]) await open({ name: queue.name, rules });
      same(await taken(queue), [], "after the queue's rate was removed");
      await other.limitKey?.("a", { rate: { jobs: 1, perMs: shortMs } });
      await other.limitKey?.("a", { rate: DAILY });
      await passShort();
      same(ids(await takeDue(queue, 1)), ["a2"], "after one interval of a looser rate");
      await other.limitKey?.("a");
      same(ids(await takeDue(queue, 2)), ["a3", "a4"], "without its rate");
      await other.limitKey?.("c", { rate: DAILY });
      await put(queue, ...ofKey("c", 2));
      for (const verdict of [RELEASE, RELEASE, ACK]) await settle(queue, await takeDue(queue, 1), verdict);
      await other.limitKey?.("c");
      same(ids(await takeDue(queue, 1)), ["c2"], "after the job before it was delivered three times");
    },
  },
  {
    name: "key limits: a field that is left out falls back on the queue's rule",
    needs: ["full"],
    async run({ open, passShort }) {
      const { queue } = await open({ rules: { perKey: { running: 1, rate: DAILY } } });
      await queue.limitKey?.("a", { running: 5 });
      await queue.limitKey?.("b", { rate: { jobs: 1_000, perMs: 1 } });
      await put(queue, ...ofKey("a", 2), ...ofKey("b", 2));
      const held = await take(queue);
      await passShort();
      same([ids(held).sort(), await taken(queue)], [["a1", "b1"], []], "while they run");
      await settle(queue, held, ACK);
      same(await taken(queue), ["b2"], "afterwards");
    },
  },
  {
    name: "key limits: under `ordered`, a key still runs one job at a time, in order",
    needs: ["full"],
    async run({ open }) {
      const { queue } = await open({ rules: { perKey: { ordered: true } } });
      await queue.limitKey?.("a", { running: 5 });
      await put(queue, ...ofKey("a", 3));
      await settle(queue, await take(queue), { kind: "retry", delayMs: LONG_MS });
      await queue.limitKey?.("a", { running: 5, rate: DAILY });
      same(await taken(queue), [], "while the first waits for its retry");
      await queue.runNow?.("a1");
      same(ids(await drain(queue)), ["a1"], "under its rate");
      await queue.limitKey?.("a", { running: 5 });
      same(await taken(queue), ["a2"], "without the rate");
    },
  },
  {
    name: "key limits: an urgent job passes its key's rate, but not its running jobs",
    needs: ["full"],
    async run({ open }) {
      const { queue } = await open({ rules: { perKey: { running: 1 } } });
      await queue.limitKey?.("a", { running: 2, rate: DAILY });
      await put(queue, ...ofKey("a", 4));
      same(await taken(queue), ["a1"], "under the rate");
      await queue.signal?.("a3", "stop", `${URGENT}1`);
      same(await taken(queue), ["a3"], "with room for one more");
      await queue.signal?.("a4", "stop", `${URGENT}1`);
      same(await taken(queue), [], "without room");
    },
  },
  {
    name: "key limits: a raise wakes the watches",
    needs: ["full", "wake"],
    async run({ open, until, passShort }) {
      const { queue, other } = await open({ rules: { perKey: { running: 1 } } });
      await put(queue, ...ofKey("a", 2));
      await take(queue);
      let wakes = 0;
      const watch = await queue.watch?.(
        () => (wakes += 1),
        () => {},
      );
      await passShort();
      const before = wakes;
      await other.limitKey?.("a", { running: 2 });
      await until(() => wakes > before, "the watch is woken");
      await watch?.close();
    },
  },
  {
    name: "key limits: a queue has a limited number of them",
    needs: ["full"],
    async run({ queue, other }) {
      same([await queue.limitKey?.("none"), await queue.limitedKeys?.()], [true, []], "at first");
      const [last = "", ...keys] = idsOf("k", MAX_LIMITED_KEYS);
      while (keys.length > 0)
        await Promise.all(keys.splice(0, 5).map((key) => queue.limitKey?.(key, { running: 1 })));
      const results: unknown[] = [];
      for (const key of [last, "more", last]) results.push(await queue.limitKey?.(key, { rate: DAILY }));
      await queue.limitKey?.("k2");
      results.push(await queue.limitKey?.("more", { running: 3 }));
      same(results, [true, false, true, true], "the results");
      const all = (await other.limitedKeys?.()) ?? [];
      const { jobs, perMs } = all.find(({ key }) => key === last)?.rate ?? {};
      same([all.length, jobs, perMs], [MAX_LIMITED_KEYS, DAILY.jobs, DAILY.perMs], "the list");
    },
  },
];
