/**
 * `npm run mutants`: removes one guard at a time from a copy of the project, and expects one of the named
 * tests to fail. `npm run mutants -- NAME …` runs only those.
 *
 * @module
 */
import { UsageError } from "../../../runtimes/cli/input/flags.ts";
import { runScript } from "../../support/script.ts";
import { MUTANTS } from "./list.ts";
import type { Mutant } from "./mutant.ts";
import { Tree } from "./tree.ts";

/** The time limit of a test file without a mutant. */
const SOUND_LIMIT_MS = 600_000;
/** A mutant's tests get twice their usual time, plus this. After that, it counts as an endless loop. */
const SLACK_MS = 60_000;

type FileTimes = ReadonlyMap<string, number>;

async function main(names: readonly string[]): Promise<number> {
  const unknown = names.filter((name) => !MUTANTS.some((one) => one.name === name));
  if (unknown.length > 0) {
    throw new UsageError(
      `Cannot run ${unknown.join(", ")}: there is none of that name; leave it out, or see --list`,
    );
  }
  const chosen = names.length === 0 ? MUTANTS : MUTANTS.filter((one) => names.includes(one.name));
  const tree = new Tree();
  try {
    const soundMs = await timeSoundTests(tree, chosen);
    if (soundMs === undefined) return 1;
    const alive: Mutant[] = [];
    for (const mutant of chosen) if (!(await dies(tree, mutant, soundMs))) alive.push(mutant);
    console.log(`${chosen.length - alive.length} of ${chosen.length} mutants died`);
    for (const { name, loses } of alive)
      console.log(`  lives: ${name} (no test noticed the loss of: ${loses})`);
    return alive.length === 0 ? 0 : 1;
  } finally {
    tree.remove();
  }
}

/** Returns the time of each file without a mutant. Undefined if one fails, because it would prove nothing. */
async function timeSoundTests(tree: Tree, mutants: readonly Mutant[]): Promise<FileTimes | undefined> {
  const times = new Map<string, number>();
  for (const file of new Set(mutants.flatMap((one) => one.tests))) {
    const { failed, passed, ms } = await tree.run([file], SOUND_LIMIT_MS);
    times.set(file, ms);
    if (failed === undefined && passed > 0) continue;
    console.log(
      `Cannot run mutants: ${file} fails without a mutant (${failed ?? "no test ran"}). Fix it first`,
    );
    return undefined;
  }
  return times;
}

async function dies(tree: Tree, mutant: Mutant, soundMs: FileTimes): Promise<boolean> {
  const limitMs = mutant.tests.reduce((sum, file) => sum + 2 * Math.ceil(soundMs.get(file) ?? 0), SLACK_MS);
  const { failed, ms } = await tree.run(mutant.tests, limitMs, mutant);
  const by = failed === undefined ? "LIVES" : failed.slice(0, 100);
  console.log(`${mutant.name.padEnd(40)} ${(ms / 1_000).toFixed(1).padStart(6)} s  ${by}`);
  return failed !== undefined;
}

await runScript({
  name: "mutants",
  args: "[NAME…]",
  summary: "Take one guard after the other out of a copy of the project",
  about: "One of the tests that a mutant names must go red without its guard. Runs those named, else all.",
  exits: { 0: "every mutant died", 1: "a mutant lives, or a test was red without any" },
  flags: { list: { kind: "switch", help: "print the names, and run none" } },
  async run({ flags, positionals }) {
    if (!flags.list) return await main(positionals);
    for (const { name, loses } of MUTANTS) console.log(`${name.padEnd(40)} ${loses}`);
    return 0;
  },
});
