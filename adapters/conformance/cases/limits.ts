import { same, that } from "../assert.ts";
import { RATE } from "../core.ts";
import { type ConformanceCase, LONG_MS, shared } from "../run_cases.ts";
import { ACK, claim, ids, idsOf, later, leaseId, put, RELEASE, settle, take } from "../steps.ts";
import { stopwatch } from "../stopwatch.ts";

/** Rules for a whole queue: how many jobs run at the same time, and in a period. */
export const limitCases: readonly ConformanceCase[] = [
  {
    name: "limits: all workers together hold at most `running` jobs",
    needs: ["full"],
    async run({ open }) {
      const { queue, other } = await open({ rules: { running: 3 } });
      await put(queue, ...idsOf("a", 6));
      const first = await take(queue, 2);
      const second = await take(other);
      same([...ids(first), ...ids(second)], ["a1", "a2", "a3"], "the first claims");
      same(ids(await take(queue)), [], "a claim beyond the limit");
      await settle(queue, first, ACK);
      same(ids(await take(other)), ["a4", "a5"], "after two acks");
      await settle(other, second, RELEASE);
      same(ids(await take(queue)), ["a3"], "after a release");
    },
  },
  {
    name: "limits: the jobs of a lease that expired make room",
    needs: ["full", "fenced"],
    async run({ open, shortMs, passShort }) {
      const { queue, other } = await open({ rules: { running: 1 }, leaseMs: shortMs });
      await put(queue, "a", "b");
      const isLate = stopwatch(shortMs);
      same(ids(await take(queue)), ["a"], "the first claim");
      const early = await claim(other, 1);
      if (isLate()) return;
      later(early, shortMs, "a claim while the job is held");
      await passShort();
      same(ids(await take(other)), ["a"], "after the lease");
    },
  },
  {
    name: "limits: no period has more deliveries than `rate` allows",
    needs: ["full"],
    async run({ open, shortMs, passMs }) {
      const { queue, other } = await open({ rules: { rate: { jobs: 4, perMs: shortMs } } });
      await put(queue, ...idsOf("a", 20));
      await settle(queue, await take(queue, 3), ACK);
      await passMs(shortMs / 2);
      // On a slow machine, the period of the first deliveries may be over.
      const more = (await take(other)).length;
      that(more === 1 || more === 4, `${more} jobs came in the rest of the period`);
      await passMs(shortMs * 0.6);
      // And that of the others, too.
      const next = (await take(other)).length;
      that(next <= 4 && (next >= 3 || more === 4), `${next} jobs came in the next period, after ${more}`);
    },
  },
  shared(RATE),
  {
    name: "limits: a claim that is sent again does not count twice",
    needs: ["full"],
    async run({ open }) {
      const { queue } = await open({ rules: { rate: { jobs: 3, perMs: LONG_MS } } });
      await put(queue, ...idsOf("a", 5));
      const lease = leaseId();
      for (let n = 0; n < 3; n += 1) same(ids(await take(queue, 2, lease)), ["a1", "a2"], "the claim");
      same(ids(await take(queue)), ["a3"], "the next claim");
    },
  },
  {
    name: "limits: after a change to a shorter period, the longer one no longer counts",
    needs: ["full"],
    async run({ open, fresh, shortMs, passShort }) {
      const name = fresh("rules");
      const { queue } = await open({ name, rules: { rate: { jobs: 2, perMs: LONG_MS } } });
      await put(queue, ...idsOf("a", 3));
      const isLate = stopwatch(shortMs);
      same(ids(await take(queue)), ["a1", "a2"], "the first claim");
      const { other } = await open({ name, rules: { rate: { jobs: 2, perMs: shortMs } } });
      const early = await claim(other, 1);
      if (!isLate()) later(early, shortMs * 1.1, "a claim with the new rate");
      await passShort();
      same(ids([...early.deliveries, ...(await take(other))]), ["a3"], "after the new period");
    },
  },
  {
    name: "limits: the rules of the last worker count, and producers change nothing",
    needs: ["full"],
    async run({ open, fresh }) {
      const name = fresh("rules");
      const rules = { running: 1, rate: { jobs: 100, perMs: LONG_MS } };
      const { queue } = await open({ name, rules });
      await put(queue, ...idsOf("a", 5));
      same((await queue.sizes?.())?.rules, rules, "the rules");
      const { other } = await open({ name });
      same(ids(await take(other)), ["a1"], "after a producer opened the queue");
      await open({ name, rules: { running: 3 } });
      same(ids(await take(queue)), ["a2", "a3"], "with the new rules");
      same((await queue.sizes?.())?.rules, { running: 3 }, "the new rules");
      await open({ name, rules: {} });
      same(ids(await take(queue)), ["a4", "a5"], "without rules");
      same((await queue.sizes?.())?.rules, undefined, "no rules");
    },
  },
  {
    name: "pause: can end by itself",
    needs: ["full"],
    async run({ queue, other, shortMs, passShort }) {
      await put(queue, "a");
      const isLate = stopwatch(shortMs);
      await queue.pause?.(shortMs);
      const { paused, pauseEndsInMs: endsInMs = 0 } = await other.sizes!();
      const early = await claim(other, 1);
      if (!isLate()) {
        same(paused, true, "sizes during the pause");
        that(endsInMs > 0 && endsInMs <= shortMs, `pauseEndsInMs is ${endsInMs}, not up to ${shortMs}`);
        later(early, shortMs, "a claim during the pause");
      }
      await passShort();
      same((await other.sizes?.())?.paused, false, "sizes after the pause");
      await queue.pause?.();
      same((await other.sizes?.())?.pauseEndsInMs, undefined, "the end of a pause without one");
      await queue.resume?.();
      same(ids([...early.deliveries, ...(await take(other))]), ["a"], "after the pause");
    },
  },
  {
    name: "pause: a short one does not end a longer one, and `resume` ends both",
    needs: ["full"],
    async run({ queue, other, shortMs, passShort }) {
      await put(queue, "a");
      await queue.pause?.();
      await other.pause?.(shortMs);
      await passShort();
      const { deliveries, nextDueMs } = await claim(other, 1);
      same([ids(deliveries), nextDueMs], [[], undefined], "after the short pause");
      await other.resume?.();
      await queue.pause?.(LONG_MS);
      await queue.resume?.();
      same(ids(await take(other)), ["a"], "after the resume");
    },
  },
];
