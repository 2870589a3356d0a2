/**
 * Moves 20,000 jobs from Redis to Postgres, and kills the command five times: `bun main.ts [JOBS] [KILLS]`.
 *
 * @module
 */
import { moveWithKills } from "./moves.ts";

const report = await moveWithKills(Number(process.argv[2] ?? 20_000), Number(process.argv[3] ?? 5));
console.log(report);
process.exit(report.lost.length + report.twice.length > 0 ? 1 : 0);
