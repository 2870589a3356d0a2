import type { JobState, PeekOptions, QueueRules, Rate } from "../../../src/broker.ts";
import { same } from "../assert.ts";
import { type ConformanceCase, LONG_MS } from "../run_cases.ts";
import { drain, ids, job, put, settle, take } from "../steps.ts";

const DAILY: Rate = { jobs: 1, perMs: 86_400_000 };

/** Jobs whose key is the first letter of their id. */
const keyed = (...names: string[]) => names.map((id) => job(id, { key: id[0] }));
const perKey = (rate: Rate): QueueRules => ({ perKey: { rate } });

/** No job waits for a rate that was removed or loosened, and a clear tells such a wait from a delay. */
export const changedRateCases: readonly ConformanceCase[] = [
  {
    name: "rates: a removed rate stops blocking at once",
    needs: ["full"],
    async run({ open }) {
      for (const rules of [{ rate: DAILY }, perKey(DAILY)]) {
        const { queue } = await open({ rules });
        await put(queue, ...keyed("a1", "a2", "a3"));
        same(ids(await drain(queue)), ["a1"], "under the rate");
        await open({ name: queue.name, rules: {} });
        same(ids(await drain(queue)), ["a2", "a3"], "without it");
      }
    },
  },
  {
    name: "rates: a loosened key rate counts for waiting jobs and for later ones",
    needs: ["full"],
    async run({ open, shortMs, passShort }) {
      const { queue } = await open({ rules: perKey(DAILY) });
      await put(queue, ...keyed("a1", "a2", "b1"));
      same(ids(await drain(queue)), ["a1", "b1"], "under the old rate");
      await open({ name: queue.name, rules: perKey({ jobs: 1, perMs: shortMs }) });
      for (const next of [keyed("b2"), keyed("a3", "b3")]) {
        await put(queue, ...next);
        await passShort();
        same((await drain(queue)).length, 2, "the jobs after one new interval");
      }
    },
  },
  {
    name: "rates: a key rate that stays, or is still strict, goes on blocking",
    needs: ["full"],
    async run({ open }) {
      const { queue } = await open({ rules: perKey(DAILY) });
      await put(queue, ...keyed("a1", "a2"));
      await drain(queue);
      for (const rules of [{ ...perKey(DAILY), running: 5 }, perKey({ ...DAILY, jobs: 2 })]) {
        await open({ name: queue.name, rules });
        same(ids(await take(queue)), [], `under ${JSON.stringify(rules)}`);
      }
    },
  },
  {
    name: "rates: removing a key rate shortens no delay and no retry",
    needs: ["full"],
    async run({ open }) {
      const { queue } = await open({ rules: { perKey: { rate: DAILY, ordered: true } } });
      await put(queue, ...keyed("a1", "a2"), job("b1", { key: "b", delayMs: LONG_MS }));
      await settle(queue, await take(queue), { kind: "retry", delayMs: LONG_MS });
      await open({ name: queue.name, rules: { perKey: { ordered: true } } });
      same(ids(await take(queue)), [], "without the rate");
    },
  },
  {
    name: "rates: a clear counts a job that only its key's rate delays as ready",
    needs: ["full"],
    async run({ open }) {
      for (const [state, count, left] of [
        ["delayed", 2, ["a2", "a3", "b2"]],
        ["ready", 3, ["b1", "c1"]],
      ] as const) {
        const { queue } = await open({ rules: { perKey: { rate: DAILY, ordered: true } } });
        const listed = async (of: JobState, options?: PeekOptions) =>
          ids(await queue.peek!(of, 10, options)).sort();
        await put(queue, ...keyed("a1", "a2", "a3"), job("c1", { key: "c", delayMs: LONG_MS }));
        await drain(queue);
        await put(queue, ...keyed("b1", "b2"));
        await settle(queue, await take(queue), { kind: "retry", delayMs: LONG_MS });
        same(await listed("delayed", { withoutPaced: true }), ["b1", "c1"], "the delay and the retry");
        same(await queue.clear!([state]), count, `clearing ${state} jobs`);
        same([...(await listed("ready")), ...(await listed("delayed"))].sort(), left, "the jobs that stay");
      }
    },
  },
];
