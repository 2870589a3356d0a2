/**
 * Prints the results of a test run. Each failure has a line that begins with `FAIL`.
 *
 * @module
 */
import { NEEDS } from "./needs.ts";
import { LOGS, type Result, type Step } from "./step.ts";

const SLOWEST_SHOWN = 10;
const LINES_SHOWN = 300;
const ERRORS_SHOWN = 3;
const ERROR_LINE = /^(error|\w*Error): .{0,300}/gm;
/** A test that installs unpinned packages names them like this. */
const VERSION_LINE = /^Using \S+ v?\d\S*$/gm;
/** Passed tests and the logs of workers, which would hide the failures. */
const NOISE = /^(\(pass\)|\{"level":)/;

function timed({ name, seconds, cpuSeconds }: Result): string {
  return `${seconds.toFixed(1).padStart(6)} s ${cpuSeconds.toFixed(1).padStart(6)} s CPU  ${name}`;
}

export function printResult(result: Result): void {
  const isGood = result.failures.length === 0;
  console.log(`${isGood ? "ok  " : "FAIL"} ${timed(result)}`);
  for (const line of result.output.match(VERSION_LINE) ?? []) console.log(`   ${line}`);
  if (isGood) return;
  const lines = result.output.split("\n").filter((line) => !NOISE.test(line));
  for (const line of lines.slice(-LINES_SHOWN)) console.log(`   | ${line}`);
  console.log(`   The whole output is in ${LOGS}/${result.name}.log`);
}

export function printLeftOut(files: readonly Step[]): void {
  console.log(`\nLeft out: ${files.length} files, which \`npm run test:all\` runs too. They need:`);
  for (const need of NEEDS) {
    const { length } = files.filter(({ needs }) => needs.includes(need));
    if (length > 0) console.log(`${String(length).padStart(6)}  ${need}`);
  }
  console.log("`npm run test:all -- --rest --list` lists them.");
}

export function printSummary(results: readonly Result[]): void {
  const slowest = results.toSorted((a, b) => b.seconds - a.seconds).slice(0, SLOWEST_SHOWN);
  console.log(
    `\nThe run took ${Math.round(process.uptime())} s. Slowest:\n${slowest.map(timed).join("\n")}\n`,
  );
  for (const { name, output } of results.filter(({ failures }) => failures.length > 0))
    for (const error of output.match(ERROR_LINE)?.slice(0, ERRORS_SHOWN) ?? [])
      console.log(`${name}: ${error}`);
  const failures = results.flatMap(({ name, failures }) => failures.map((one) => `FAIL ${name}: ${one}`));
  for (const line of failures) console.log(line);
  console.log(`${results.reduce((sum, { passed }) => sum + passed, 0)} passed, ${failures.length} failed`);
}
