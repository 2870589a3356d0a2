/**
 * Finds out which runtimes a user has.
 *
 * @module
 */
import { execFile } from "node:child_process";
import { delimiter } from "node:path";
import process from "node:process";
import { promisify } from "node:util";

/** Arguments that print something of a runtime that can run a worker, and otherwise `undefined`. */
const PROBES = {
  node: ["-p", "parseInt(process.versions.node) >= 26 || undefined"],
  bun: ["--version"],
  deno: ["--version"],
} as const;

export type Runtime = keyof typeof PROBES;

/**
 * Returns a runtime that new projects can use: the current one, else another one. Undefined if none is
 * installed. npm runs commands with the runtimes in `node_modules`, which a project elsewhere does not have.
 */
export async function usableRuntime(current: Runtime): Promise<Runtime | undefined> {
  // `main.ts` has checked Node's version.
  if (current === "node") return current;
  const folders = (process.env.PATH ?? "").split(delimiter);
  const PATH = folders.filter((folder) => !/[\\/]node_modules[\\/]/.test(folder)).join(delimiter);
  for (const name of new Set([current, ...(Object.keys(PROBES) as Runtime[])])) {
    const probe = promisify(execFile)(name, PROBES[name], { env: { ...process.env, PATH } });
    const printed = await probe.then(({ stdout }) => stdout.trim()).catch(() => "undefined");
    if (printed !== "undefined") return name;
  }
  return undefined;
}
