/** Tests the command lines of the scripts for large tests: --help, errors and exit codes. */
import { expect, test } from "bun:test";
import { join, resolve } from "node:path";
import { ending } from "../../explore/chaos/report.ts";
import { RunningCommand } from "./process.ts";

const ROOT = resolve(import.meta.dir, "../../..");
const FILES = { chaos: "chaos", simulate: "simulation", mutants: "mutants" } as const;

async function run(name: keyof typeof FILES, ...args: string[]) {
  const main = join(ROOT, "tests/explore", FILES[name], "main.ts");
  await using script = new RunningCommand([process.execPath, main, ...args], { cwd: ROOT });
  return await script.ended();
}

test.each(["chaos", "simulate", "mutants"] as const)("%s has a --help", async (name) => {
  for (const flag of ["--help", "-h"]) {
    const { code, out, err } = await run(name, flag);
    expect([code, err]).toEqual([0, ""]);
    expect(out).toContain(`\nUsage: npm run ${name} -- [`);
    expect(out).toMatch(/^ {2}0 {2}.+\n {2}1 {2}.+\n {2}2 {2}invalid usage$/m);
  }
});

test.each([
  [
    "chaos",
    ["--adapter", "foo"],
    'Invalid --adapter "foo": expected one of "sqlite", "redis", "nats", "object", "postgres"',
  ],
  ["chaos", ["--seconds", "0"], 'Invalid --seconds "0": expected a whole number of seconds, 1 or more'],
  ["chaos", ["redis"], "Too many arguments: expected only flags"],
  ["simulate", ["--seedz", "1"], 'Unknown flag --seedz. Did you mean "--seeds"?'],
  [
    "simulate",
    ["--plan", "/no/such.json"],
    "Cannot use --plan: it names no file of JSON; give one, or - for standard input",
  ],
  [
    "simulate",
    ["--plan", "-", "--seed", "1"],
    "Cannot use --plan with --seed: each names a world; leave one out",
  ],
  ["mutants", ["hush"], "Cannot run hush: there is none of that name; leave it out, or see --list"],
] as const)("%s %j is rejected with a message", async (name, args, sentence) => {
  expect(await run(name, ...args)).toEqual({
    code: 2,
    out: "",
    err: `${sentence}\nSee \`npm run ${name} -- --help\`.\n`,
  });
});

test("mutants --list shows all names, and a chaos run ends with PASS or FAIL", async () => {
  const { code, out } = await run("mutants", "--list");
  expect([code, out]).toEqual([0, expect.stringMatching(/^lease-margin +a lease counts as lost/)]);
  expect(ending([])).toStartWith("PASS: ");
  expect(ending(["redis: crash: x"])).toStartWith("FAIL: ");
});
