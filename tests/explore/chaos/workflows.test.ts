// needs: redis, postgres, nats
/** A short run of `npm run chaos -- --workflows`, on all stores at once. */
import { expect, test } from "bun:test";
import { sized } from "../../support/sized.ts";
import { ADAPTERS } from "./engines.ts";
import { runWorkflows } from "./workflows/run.ts";

test.concurrent.each([...ADAPTERS])(
  "kills on %s: each run ends, repeats no finished step, skips no undo, and leaves no record",
  async (adapter) => {
    const report = await runWorkflows({ adapter, seed: 36, seconds: sized(6, 60), workers: 2, producers: 1 });
    console.log(adapter, JSON.stringify(report));
    expect(report.problems).toEqual([]);
    expect(Math.min(report.kills ?? 0, report.undos)).toBeGreaterThan(0);
  },
  240_000,
);
