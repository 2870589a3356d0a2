/**
 * Compares the CPU time of a process that imports `eddy/app` and calls `createJobs`, with another checkout's.
 * Both must be built. Usage: `bun bench/programs/import.ts OTHER_CHECKOUT [ROUNDS]`.
 *
 * @module
 */
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { alternate } from "../support/alternate.ts";
import { median } from "../support/figures.ts";

const ROOT: string = resolve(import.meta.dir, "../..");
const PROGRAM: string = 'import { createJobs } from "eddy/app"; createJobs({ broker: "memory:" });';
/** Bun and Deno cache compiled files, but a cron in a new container starts without those. */
const CASES: readonly (readonly [name: string, command: string, env?: Record<string, string>])[] = [
  ["Node", "node"],
  ["Bun", "bun"],
  ["Bun without its cache", "bun", { BUN_RUNTIME_TRANSPILER_CACHE_PATH: "0" }],
  ["Deno", "deno run -A"],
  ["Deno without its cache", "deno run -A --no-code-cache"],
];

const [other, rounds = "15"] = process.argv.slice(2);
if (other === undefined) throw new Error("Missing checkout. Pass the folder of another built Eddy");

/** Returns the folder of a new project, which has this checkout installed. */
function project(checkout: string, program: string): string {
  const folder = mkdtempSync(join(tmpdir(), "eddy-import-"));
  process.on("exit", () => rmSync(folder, { recursive: true }));
  mkdirSync(join(folder, "node_modules"));
  symlinkSync(resolve(checkout), join(folder, "node_modules/eddy"));
  writeFileSync(join(folder, "package.json"), '{ "type": "module", "dependencies": { "eddy": "*" } }');
  writeFileSync(join(folder, "main.js"), program);
  return folder;
}

async function cpuMs(command: string, cwd: string, variables?: Record<string, string>): Promise<number> {
  const env = { HOME: cwd, PATH: join(ROOT, "node_modules/.bin"), DENO_NO_UPDATE_CHECK: "1", ...variables };
  const child = Bun.spawn([...command.split(" "), "main.js"], { cwd, env });
  if ((await child.exited) !== 0) throw new Error(`${command} failed`);
  return Number(child.resourceUsage()?.cpuTime.total) / 1000;
}

const projects = [project(ROOT, ""), project(other, PROGRAM), project(ROOT, PROGRAM)];
for (const [name, command, env] of CASES) {
  const runs = projects.map((cwd) => () => cpuMs(command, cwd, env));
  const times = await alternate(Number(rounds), runs);
  const [bare, before, now] = times.map(median).map(Math.round) as [number, number, number];
  console.log(`${name}: ${now} ms, ${(now / before).toFixed(2)} of the other's ${before} (bare: ${bare})`);
}
