// needs: postgres
/** A short run with kills. `bun tests/explore/transactions/main.ts` is the long one. */
import { expect, test } from "bun:test";
import { runWithKills, shownReport } from "./kills.ts";

test("a job runs exactly if its transaction was committed, whatever is killed", async () => {
  const report = await runWithKills(400, 6);
  console.log(shownReport(report));
  expect(report).toMatchObject({ missing: [], untrue: [] });
}, 300_000);
