/**
 * Lists what shell scripts rely on: commands with their flags and exit codes, npm scripts, Deno tasks and
 * environment variables.
 *
 * @module
 */
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { Flag } from "../../runtimes/cli/input/flags.ts";
import { ENV_FLAGS } from "../../runtimes/cli/process/env_files.ts";
import type { Commands } from "../../runtimes/cli/run.ts";
import type { Entry } from "./surface.ts";

/** Returns the commands with their flags and exit codes. */
export async function commandsOf(commands: Commands): Promise<Entry[]> {
  const entries: Entry[] = [];
  const add = (path: string, values: readonly string[]): void => {
    for (const value of values) entries.push({ section: "commands", path, value });
  };
  for (const [name, load] of Object.entries(commands)) {
    const { flags, exits } = (await load()).default;
    add(
      `${name} exits`,
      Object.keys(exits).flatMap((codes) => codes.split(", ")),
    );
    for (const [flagName, flag] of Object.entries<Flag>({ ...flags, ...ENV_FLAGS })) {
      add(
        `${name} --${flagName}`,
        flag.kind === "choice" ? [...flag.of, ...(flag.alsoTakes ?? [])] : [flag.kind],
      );
    }
  }
  return entries;
}

/** Returns the npm scripts and Deno tasks of the checkout in `root`. */
export function scriptsOf(root: string): Entry[] {
  const names = (file: string, field: string): string[] =>
    Object.keys(JSON.parse(readFileSync(join(root, file), "utf8"))[field]);
  return [
    ...names("package.json", "bin").map((name) => `npx ${name}`),
    ...names("package.json", "scripts").map((name) => `npm run ${name}`),
    ...names("deno.json", "tasks").map((name) => `deno task ${name}`),
  ].map((path) => ({ section: "scripts", path, value: "" }));
}

/** Returns the environment variables that the source in `root` reads. */
export function variablesOf(root: string): Entry[] {
  return globSync("{cli,runtimes,tools/gateway}/**/*.ts", { cwd: root })
    .flatMap(
      (file) => readFileSync(join(root, file), "utf8").replaceAll(COMMENT_LINE, "").match(VARIABLE) ?? [],
    )
    .map((path) => ({ section: "environment", path, value: "" }));
}

const COMMENT_LINE = /^\s*(?:\/?\*|\/\/).*/gm;

/** Matches the name in `env.NAME` and in `"EDDY_NAME"`, but not within a help text. */
const VARIABLE = /(?<=\benv\.)(?:EDDY|UPSTASH)_[A-Z_]+|(?<=")(?:EDDY|UPSTASH)_[A-Z_]+(?=")/g;
