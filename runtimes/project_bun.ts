/**
 * Hands the command over to the Bun that a project has installed, if Node is too old.
 *
 * @module
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { constants } from "node:os";
import process from "node:process";

/** Where `npm install bun` puts the program. */
export const PROJECT_BUN = "node_modules/.bin/bun";

/** Runs this process's command on that Bun, and returns its exit code. */
export async function runOnProjectBun(): Promise<number> {
  const child = spawn(PROJECT_BUN, process.argv.slice(1), { stdio: "inherit" });
  for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, () => child.kill(signal));
  const [code, signal] = (await once(child, "exit")) as [number | null, NodeJS.Signals];
  return code ?? 128 + constants.signals[signal];
}
