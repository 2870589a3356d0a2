// needs: redis, postgres, release
/** A short run of `npm run chaos -- --families`, on all of its stores at once. */
import { expect, test } from "bun:test";
import { FAMILY_ADAPTERS, runFamilies } from "./families/run.ts";

test.concurrent.each([...FAMILY_ADAPTERS])(
  "kills on %s: no signal is lost, no child is enqueued twice, and no parent is stranded",
  async (adapter) => {
    const report = await runFamilies({ adapter, seed: 28, seconds: 12, workers: 2, producers: 2 });
    console.log(adapter, JSON.stringify(report));
    expect(report.problems).toEqual([]);
    expect(Math.min(report.kills, report.children)).toBeGreaterThan(0);
  },
  240_000,
);
