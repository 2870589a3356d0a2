/** A short run with kills. `bun tests/core/schedules/main.ts` is the long one. */
import { expect, test } from "bun:test";
import { runWithKills, shownReport } from "./kills.ts";

test("a schedule on a SQLite file survives kills of its workers and drains", async () => {
  const report = await runWithKills(8);
  console.log(shownReport(report));
  expect(report).toMatchObject({ missing: [], twice: [] });
});
