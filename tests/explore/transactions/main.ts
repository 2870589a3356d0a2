/**
 * Enqueues in 100,000 transactions with kills, or in as many as the argument says: `bun main.ts
 * [TRANSACTIONS]`.
 *
 * @module
 */
import { runWithKills, shownReport } from "./kills.ts";

const report = await runWithKills(Number(process.argv[2] ?? 100_000), 100);
console.log(shownReport(report));
if (report.missing.length + report.untrue.length > 0) {
  console.log(report);
  process.exit(1);
}
