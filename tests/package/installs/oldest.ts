/**
 * The oldest versions that package.json allows of the libraries that Eddy shares with an app.
 *
 * @module
 */
import { expect } from "bun:test";
import { $ } from "bun";
import manifest from "../../../package.json" with { type: "json" };
import { cleanEnv, ROOT } from "../../hosts/inside/process.ts";

/**
 * Hono is among them, because TypeScript refuses to mount the app of one copy in that of another. Only its
 * first major is, because the old versions of `@hono/node-server` allow no other. All other tests have Hono 5.
 */
const RANGES = { ...manifest.peerDependencies, hono: manifest.dependencies.hono.split(" || ")[0]! };

const FLOORS = Object.entries(RANGES).map(([name, range]) => {
  if (!/^\^[\d.]+( \|\| \^[\d.]+)*$/.test(range)) throw new Error(`Write the range of ${name} as ^A || ^B`);
  return range.split(" || ").map((part) => `${name}@${part.slice(1)}`);
});

/** Lists of `NAME@VERSION`, each with all libraries. Together they have the oldest version of every major. */
export const OLDEST: readonly string[][] = Array.from(
  { length: Math.max(...FLOORS.map(({ length }) => length)) },
  (_, index) => FLOORS.map((floors) => floors[index] ?? floors.at(-1)!),
);

/** Returns the output of a command that has to succeed. */
export async function sh(command: string, cwd: string, variables = {}): Promise<string> {
  const env = cleanEnv({
    PATH: `${ROOT}/node_modules/.bin:${process.env.PATH}`,
    npm_config_prefer_offline: "true",
    npm_config_audit: "false",
    npm_config_update_notifier: "false",
    ...variables,
  });
  const { exitCode, stdout } = await $`bash -c ${`exec 2>&1; ${command}`}`
    .cwd(cwd)
    .env(env)
    .quiet()
    .nothrow();
  expect(exitCode, `${command}\n${stdout}`).toBe(0);
  return String(stdout).trim();
}
