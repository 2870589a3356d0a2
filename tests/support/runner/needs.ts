/**
 * What a test file needs besides Node and npm. `npm test` runs the files that need nothing.
 *
 * @module
 */
import { matchesGlob } from "node:path";
import { PACKAGES } from "../programs/packages.ts";

const PROGRAM_NEEDS: readonly string[] = [...new Set(Object.values(PACKAGES).map(({ need }) => need))];

export const BROKERS: readonly string[] = ["postgres", "redis", "nats", "rabbitmq"];

/** contributing/testing.md explains those that are not programs. */
export const NEEDS: readonly string[] = [
  ...PROGRAM_NEEDS,
  "history",
  "linux",
  "registry",
  "solo",
  "slow",
  "release",
];

/** The files of `npm test`. Any other file that declares nothing has the need `slow`. */
const QUICK: readonly string[] = [
  "tests/core/*",
  "tests/core/{define,job,loop,producer,util,worker,workflow}/*",
  "tests/brokers/{kit,memory,sqlite}/*",
  "tests/brokers/broker_options.test.ts",
  "tests/hosts/{one_job,simulated}.test.ts",
  "tests/surfaces/testing/*",
];

export function needsOf(path: string, text: string): string[] {
  const needs = declaredNeeds(path, text);
  return needs.length > 0 || QUICK.some((glob) => matchesGlob(path, glob)) ? needs : ["slow"];
}

/** Returns the needs in a file's `// needs:` line. Without that line, returns the servers in its path. */
function declaredNeeds(path: string, text: string): string[] {
  const [, line] = /^\/\/ needs: (.+)$/m.exec(text) ?? [];
  if (line === undefined) return PROGRAM_NEEDS.filter((need) => path.split(/[/_.]/).includes(need));
  const needs = line === "nothing" ? [] : line.split(/, */);
  const unknown = needs.find((need) => !NEEDS.includes(need));
  if (unknown === undefined) return needs;
  throw new Error(`Unknown need "${unknown}" in ${path}. Use "nothing", or some of ${NEEDS.join(", ")}`);
}
