/** Generated workflows end as their model says, however they are disturbed. A fault names its seed. */
import { expect, test } from "bun:test";
import { isInSlice, sized } from "../../support/sized.ts";
import { CHANGES } from "./program.ts";
import { deploy, oneByOne, recover, storm, Tally } from "./scenarios.ts";
import { GENTLE, HARSH } from "./world.ts";

const DISTURBANCES = [...GENTLE, ...HARSH, "cancel", "cancelled", "done"];

test.each([
  [
    "disturbed at many requests",
    storm,
    sized(40, 10_000),
    [...DISTURBANCES, "failed", "deadline", "in drains"],
  ],
  ["disturbed at each request in turn", oneByOne, sized(1, 30), DISTURBANCES],
  ["whose code changes", deploy, sized(60, 2_000), [...CHANGES, "blocked", "done", "failed"]],
  ["that are redriven or restarted", recover, sized(40, 1_500), ["redriven", "refused", "restarted"]],
] as const)(
  "workflows %s keep the rules",
  async (name, scenario, seeds, covered) => {
    const tally = new Tally();
    for (let seed = 1; seed <= seeds && tally.faults.length < 10; seed += 1)
      if (isInSlice(seed)) await scenario(seed, tally);
    console.log(`${seeds} workflows ${name}: ${JSON.stringify(tally.counts)}`);
    expect(tally.faults).toEqual([]);
    expect(Object.keys(tally.counts)).toEqual(expect.arrayContaining([...covered]));
  },
  sized(120_000, 3_600_000),
);
