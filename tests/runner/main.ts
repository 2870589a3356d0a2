/**
 * `npm test` and its variants: chooses test files by their needs, installs their programs, and runs them.
 *
 * @module
 */
import { globSync, readFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { parseArgs } from "node:util";
import { PACKAGES } from "../programs/packages.ts";
import { program } from "../programs/program.ts";
import { NEEDS, needsOf } from "./needs.ts";
import { printLeftOut, printResult, printSummary } from "./report.ts";
import { type Result, runStep, type Step } from "./step.ts";
import { loadOf, longestFirst, recordTimes, shardOf } from "./times.ts";

const HELP = `Usage: npm test -- [PART_OF_A_PATH ...] [flags]

  --all        Also run the files that need more than Node and npm
  --rest       Run only those files
  --release    Run all files in their long size, also those with the need "release"
  --need NAME  Run only the files with this need and no other broker: ${NEEDS.join(", ")}
  --shard I/N  Run only part I of N. Each file is in exactly one part
  --jobs N     Files that run at the same time. Default: enough to keep the cores busy
  --record     Write how long the files took to tests/runner/times.json
  --list       Print the files and their needs, and run nothing`;

const FLAGS = {
  all: { type: "boolean" },
  rest: { type: "boolean" },
  need: { type: "string" },
  release: { type: "boolean", default: false },
  shard: { type: "string", default: "1/1" },
  jobs: { type: "string" },
  record: { type: "boolean" },
  list: { type: "boolean" },
  help: { type: "boolean" },
} as const;

const CHECKS: readonly Step[] = ["check", "check:deno", "lint"].map((name) => ({ name, needs: [] }));
const BROKERS: readonly string[] = ["postgres", "redis", "nats", "rabbitmq"];

function isChosen({ needs }: Step, flags: { all?: boolean; rest?: boolean; need?: string }): boolean {
  const { all = false, rest = false, need } = flags;
  if (need === undefined) return rest ? needs.length > 0 : all || needs.length === 0;
  return needs.includes(need) && needs.every((one) => one === need || !BROKERS.includes(one));
}

/** Installs what is missing now, so that no download counts towards a test's timeout. */
function preparePrograms(steps: readonly Step[]): void {
  for (const { need, programs } of Object.values(PACKAGES)) {
    if (!steps.some(({ needs }) => needs.includes(need))) continue;
    for (const name of Object.keys(programs)) console.log(`Using ${program(name)}`);
  }
}

/** Starts the steps in their order, each as soon as those that run leave room for it. */
async function runSteps(
  steps: readonly Step[],
  fits: (together: readonly Step[]) => boolean,
  isRelease: boolean,
): Promise<Result[]> {
  const results: Result[] = [];
  const running = new Map<Step, Promise<void>>();
  const run = async (step: Step): Promise<void> => {
    const result = await runStep(step, isRelease);
    printResult(result);
    results.push(result);
    running.delete(step);
  };
  for (const step of steps) {
    while (running.size > 0 && !fits([...running.keys(), step])) await Promise.race(running.values());
    running.set(step, run(step));
  }
  await Promise.all(running.values());
  return results;
}

/** The load may exceed the cores by one, because even a file that computes waits at times. */
function fitsCores(steps: readonly Step[]): boolean {
  return steps.reduce((sum, step) => sum + loadOf(step), 0) <= availableParallelism() + 1;
}

async function main(): Promise<void> {
  const { values: flags, positionals: parts } = parseArgs({ options: FLAGS, allowPositionals: true });
  if (flags.help) return console.log(HELP);
  const { jobs, release } = flags;
  if (jobs !== undefined && !/^[1-9]\d*$/.test(jobs))
    throw new Error(`Invalid --jobs "${jobs}": expected 1 or more`);

  const files = globSync("tests/**/*.test.{ts,tsx}")
    .sort()
    .map((name) => ({ name, needs: needsOf(name, readFileSync(name, "utf8")) }))
    .filter(({ needs }) => release || !needs.includes("release"));
  const named = [...CHECKS, ...files].filter(
    ({ name }) => parts.length === 0 || parts.some((part) => name.includes(part)),
  );
  const chosen = named.filter((step) => isChosen(step, { ...flags, all: flags.all || release }));
  if (chosen.length === 0) throw new Error(`No test file matches.\n${HELP}`);
  const steps = shardOf(chosen, flags.shard);
  if (flags.list) return console.log(steps.map(({ name, needs }) => [name, ...needs].join(" ")).join("\n"));

  preparePrograms(steps);
  const { solo = [], shared = [] } = Object.groupBy(longestFirst(steps), ({ needs }) =>
    needs.includes("solo") ? "solo" : "shared",
  );
  const fits = jobs === undefined ? fitsCores : ({ length }: readonly Step[]) => length <= Number(jobs);
  const results = [
    ...(await runSteps(shared, fits, release)),
    ...(await runSteps(solo, () => false, release)),
  ];
  if (flags.record) recordTimes(results);
  const leftOut = named.filter((step) => !chosen.includes(step));
  if (leftOut.length > 0 && !flags.rest && flags.need === undefined) printLeftOut(leftOut);
  printSummary(results);
  if (results.some(({ failures }) => failures.length > 0)) process.exitCode = 1;
}

await main().catch((error: Error) => {
  console.error(error.message);
  process.exitCode = 2;
});
