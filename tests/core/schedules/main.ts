/**
 * Runs a schedule with kills for two minutes, or as many seconds as the argument says: `bun main.ts
 * [SECONDS]`.
 *
 * @module
 */
import { runWithKills, shownReport } from "./kills.ts";

const report = await runWithKills(Number(process.argv[2] ?? 120));
console.log(shownReport(report));
if (report.missing.length + report.twice.length > 0) {
  console.log(report);
  process.exit(1);
}
