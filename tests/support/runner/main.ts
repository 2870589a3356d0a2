/**
 * `npm test` and its variants: chooses test files by their needs, installs their programs, and runs them.
 *
 * @module
 */
import { globSync, readFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { parseArgs } from "node:util";
import { installPackages } from "../../../tools/install.ts";
import { PACKAGES } from "../programs/packages.ts";
import { program } from "../programs/program.ts";
import { affectedBy, changedFiles } from "./changed.ts";
import { reportCoverage } from "./coverage.ts";
import { BROKERS, NEEDS, needsOf } from "./needs.ts";
import { describePart, PARTS, printRecords, recordPart, stepsOfPart, testedCommit } from "./release.ts";
import { printLeftOut, printResult, printSummary } from "./report.ts";
import { type Result, runStep, type Step } from "./step.ts";
import { loadOf, longestFirst, recordTimes, shardOf } from "./times.ts";

const HELP = `Usage: npm test -- [PART_OF_A_PATH ...] [flags]

  --all        Also run the files that are slow or need more than Node and npm
  --rest       Run only those files
  --changed    Run the checks, and all files that the changes since main can affect
  --release    Run all files in their long size, also those with the need "release"
  --part NAME  With --release, run only this part: ${PARTS.join(", ")}
  --need NAME  Run only the files with this need and no other broker: ${NEEDS.join(", ")}
  --shard I/N  Run only shard I of N. Each file is in exactly one shard
  --jobs N     Files that run at the same time. Default: enough to keep the cores busy
  --record     Write how long the files took to tests/support/runner/times.json
  --coverage   Leave out the checks, and print which lines the files reach
  --list       Print the files and their needs, and run nothing`;

const FLAGS = {
  all: { type: "boolean" },
  rest: { type: "boolean" },
  changed: { type: "boolean", default: false },
  need: { type: "string" },
  release: { type: "boolean", default: false },
  part: { type: "string" },
  shard: { type: "string", default: "1/1" },
  jobs: { type: "string" },
  record: { type: "boolean" },
  coverage: { type: "boolean" },
  list: { type: "boolean" },
  help: { type: "boolean" },
} as const;

const CHECKS: readonly Step[] = [
  { name: "check", needs: [] },
  { name: "check:deno", needs: ["slow"] },
  { name: "lint", needs: [] },
];

function isChosen(
  { needs }: Step,
  flags: { all?: boolean; rest?: boolean; need?: string },
  isNamed: boolean,
): boolean {
  const { all = false, rest = false, need } = flags;
  const isDefault = needs.every((one) => one === "slow" && isNamed);
  if (need === undefined) return rest ? !isDefault : all || isDefault;
  return needs.includes(need) && needs.every((one) => one === need || !BROKERS.includes(one));
}

/** Installs what is missing now, so that no download counts towards a test's timeout. */
function installFor(steps: readonly Step[]): void {
  installPackages("tests");
  // No quick test uses the shop.
  if (steps.some(({ needs }) => needs.length > 0)) installPackages("examples/shop");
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

/** Runs the chosen steps of a release, part by part. Only a part that runs whole is recorded. */
async function runParts(
  parts: readonly string[],
  chosen: readonly Step[],
  all: readonly Step[],
  run: (steps: readonly Step[]) => Promise<Result[]>,
): Promise<Result[]> {
  const results: Result[] = [];
  for (const part of parts) {
    const steps = stepsOfPart(chosen, part);
    if (steps.length === 0) continue;
    const isWhole = steps.length === stepsOfPart(all, part).length;
    const commit = testedCommit();
    if (isWhole) recordPart(part, `started at ${commit}, and not finished`);
    const startedAt = performance.now();
    const ofPart = await run(steps);
    const text = describePart(ofPart, (performance.now() - startedAt) / 60_000, commit);
    console.log(`${isWhole ? "Part" : "Some files of part"} ${part}: ${text}\n`);
    if (isWhole) recordPart(part, text);
    results.push(...ofPart);
  }
  printRecords();
  return results;
}

async function main(): Promise<void> {
  const { values: flags, positionals: paths } = parseArgs({ options: FLAGS, allowPositionals: true });
  if (flags.help) return console.log(HELP);
  const { jobs, release, part } = flags;
  if (part !== undefined && !(release && PARTS.includes(part)))
    throw new Error(`Invalid --part "${part}": expected --release and one of ${PARTS.join(", ")}`);
  if (jobs !== undefined && !/^[1-9]\d*$/.test(jobs))
    throw new Error(`Invalid --jobs "${jobs}": expected 1 or more`);

  const files = globSync("tests/**/*.test.{ts,tsx}", { exclude: ["**/node_modules"] })
    .sort()
    .map((name) => ({ name, needs: needsOf(name, readFileSync(name, "utf8")) }))
    .filter(({ needs }) => release || !needs.includes("release"));
  const checks = flags.coverage ? [] : CHECKS;
  const named = [...checks, ...(flags.changed ? affectedBy(changedFiles(), files) : files)].filter(
    ({ name }) => paths.length === 0 || paths.some((path) => name.includes(path)),
  );
  const chosen = named.filter((step) =>
    isChosen(step, { ...flags, all: flags.all || flags.changed || release }, paths.length > 0),
  );
  const inPart = chosen.filter((step) => part === undefined || stepsOfPart([step], part).length > 0);
  if (inPart.length === 0) throw new Error(`No test file matches.\n${HELP}`);
  const steps = shardOf(inPart, flags.shard);
  if (flags.list) return console.log(steps.map(({ name, needs }) => [name, ...needs].join(" ")).join("\n"));

  installFor(steps);
  if (flags.coverage) process.exit(await reportCoverage(steps, Number(jobs ?? availableParallelism())));
  const fits = jobs === undefined ? fitsCores : ({ length }: readonly Step[]) => length <= Number(jobs);
  const run = async (some: readonly Step[]): Promise<Result[]> => {
    const { solo = [], shared = [] } = Object.groupBy(longestFirst(some), ({ needs }) =>
      needs.includes("solo") ? "solo" : "shared",
    );
    return [...(await runSteps(shared, fits, release)), ...(await runSteps(solo, () => false, release))];
  };
  const results = release
    ? await runParts(part === undefined ? PARTS : [part], steps, [...CHECKS, ...files], run)
    : await run(steps);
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
