/**
 * The parts of `npm run test:release`, and their recorded results.
 *
 * @module
 */
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { LOGS, type Result, type Step } from "./step.ts";

const MAX_PART_MINUTES: number = 20;
const RECORDS: string = `${LOGS}/release`;

/** Files that are too long for one process. Each of their parts runs two slices. They must call `isInSlice`. */
const SLICED: Readonly<Record<string, readonly string[]>> = {
  "tests/explore/mutants/run.test.ts": ["mutants-1", "mutants-2", "mutants-3", "mutants-4"],
  "tests/explore/workflows/interrupted.test.ts": ["generated-1", "generated-2"],
  "tests/package/installs/peer_suites.test.ts": ["peers-1", "peers-2"],
};

/** The folders and files of `tests` in each part. The first match counts, and the rest is in `core`. */
const FOLDERS: Readonly<Record<string, readonly string[]>> = {
  ai: ["surfaces/ai"],
  simulation: ["explore/simulation/defaults.test.ts"],
  scenarios: ["brokers/scenarios", "explore/simulation"],
  redis: ["brokers/redis"],
  "full-nats": ["brokers/full/nats_drains.test.ts", "brokers/full/nats_returned.test.ts"],
  "full-redis": ["brokers/full/redis_drains.test.ts"],
  full: ["brokers/full"],
  "nats-programs": ["brokers/nats/programs"],
  "nats-stops": ["brokers/nats/keys/stops.test.ts", "brokers/nats/keys/timed_chaos.test.ts"],
  "nats-keys": ["brokers/nats/keys"],
  nats: ["brokers/nats"],
  erase: ["brokers/erase"],
  brokers: ["brokers"],
  alerts: ["surfaces/monitoring/drain_alerts_live.test.ts"],
  surfaces: ["surfaces"],
  workers: ["hosts/workers"],
  hosts: ["hosts"],
  races: ["explore/races"],
  chaos: ["explore", "package/bench"],
  stored: ["upgrades/stored"],
  upgrades: ["upgrades"],
  newest: ["package/installs/newest.test.ts"],
  installs: ["package/bundlers", "package/installs"],
  package: ["package"],
};

export const PARTS: readonly string[] = ["core", ...Object.keys(FOLDERS), ...Object.values(SLICED).flat()];

export function stepsOfPart(steps: readonly Step[], part: string): Step[] {
  return steps.flatMap((step) => {
    const parts = SLICED[step.name];
    if (parts !== undefined) {
      const index = parts.indexOf(part);
      return index < 0 ? [] : [1, 2].map((n) => ({ ...step, slice: `${2 * index + n}/${2 * parts.length}` }));
    }
    const hasStep = (path: string): boolean => `${step.name}/`.startsWith(`tests/${path}/`);
    return part === (PARTS.find((one) => FOLDERS[one]?.some(hasStep)) ?? "core") ? [step] : [];
  });
}

/** Returns the commit, with `-dirty` if its files have changes. */
export function testedCommit(): string {
  try {
    const args = ["describe", "--always", "--dirty", "--exclude=*"];
    return execFileSync("git", args, { encoding: "utf8", stdio: "pipe" }).trim();
  } catch {
    return "an unknown commit";
  }
}

export function describePart(results: readonly Result[], minutes: number, commit: string): string {
  const passed = results.reduce((sum, { passed }) => sum + passed, 0);
  const failed = results.flatMap(({ failures }) => failures).length;
  const line = `${failed > 0 ? "FAIL" : "ok"} at ${commit}: ${passed} passed, ${failed} failed, ${minutes.toFixed(1)} minutes`;
  if (minutes <= MAX_PART_MINUTES) return line;
  return `${line}\n!!! TOO SLOW: this part took over ${MAX_PART_MINUTES} minutes. Split it in tests/support/runner/release.ts`;
}

export function recordPart(part: string, text: string): void {
  mkdirSync(RECORDS, { recursive: true });
  writeFileSync(`${RECORDS}/${part}.txt`, text);
}

export function printRecords(): void {
  console.log(`\nThe last result of each part, from ${RECORDS}:`);
  for (const part of PARTS) {
    const file = `${RECORDS}/${part}.txt`;
    console.log(`${part.padEnd(12)} ${existsSync(file) ? readFileSync(file, "utf8") : "not run"}`);
  }
}
