import { expect, test } from "bun:test";
import { wrapQueue } from "../../../adapters/kit/wrap_queue.ts";
import type { Verdict } from "../../../src/broker.ts";
import { sized } from "../../support/sized.ts";
import { playSeeds } from "./pool.ts";
import { type Plant, playWaits } from "./waits/world.ts";

const SEEDS = sized(80, 300);

test(`${SEEDS} worlds of waiting jobs keep every promise`, async () => {
  const { played, failed } = await playSeeds({ from: 1, count: SEEDS, processes: 1, waits: true });
  expect([played, failed]).toEqual([SEEDS, []]);
}, 300_000);

type Retry = Extract<Verdict, { kind: "retry" }>;

const faults: [string, string, (verdict: Retry) => Partial<Retry>][] = [
  [
    "misses a signal just before the wait",
    "no job is stranded",
    ({ wait }) => ({ wait: wait && { ...wait, seen: 999 } }),
  ],
  ["drops answers", "no job is stranded", () => ({ messages: undefined })],
  [
    "forgets the children",
    "a cancel reaches all children",
    ({ wait }) => ({ wait: wait && { ...wait, children: [] } }),
  ],
  ["enqueues without saving", "no job is enqueued twice", () => ({ saved: undefined })],
];
test.each(faults)(
  "the checks notice an engine that %s",
  async (_, promise, change) => {
    const plant: Plant = (queue) =>
      wrapQueue(queue, (original) => ({
        exchange: ({ settle, ...rest }) =>
          original.exchange({
            ...rest,
            settle: settle.map(({ delivery, verdict }) => ({
              delivery,
              verdict:
                verdict.kind === "save" ? verdict : ({ ...verdict, ...change(verdict as Retry) } as Verdict),
            })),
          }),
      }));
    let found: string | undefined;
    for (let seed = 1; seed <= 100 && found !== promise; seed++)
      found = (await playWaits(seed, plant)).promised;
    expect(found).toBe(promise);
  },
  300_000,
);
