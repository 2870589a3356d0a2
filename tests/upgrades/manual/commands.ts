/** What a reader of the manual can type. */
import { readFileSync } from "node:fs";
import { COMMANDS } from "../../../runtimes/cli/main.ts";
import { ENV_FLAGS } from "../../../runtimes/cli/process/env_files.ts";

const read = (file: string) => JSON.parse(readFileSync(`${import.meta.dir}/../../../${file}`, "utf8"));

/** Returns lines such as `eddy drain`, `eddy drain --json`, `npm run demo` and `deno task init`. */
export async function offeredCommands(): Promise<string[]> {
  const lines = [
    ...Object.keys(read("package.json").scripts).map((name) => `npm run ${name}`),
    ...Object.keys(read("deno.json").tasks).map((name) => `deno task ${name}`),
  ];
  for (const [name, load] of Object.entries(COMMANDS)) {
    const flags = Object.keys({ ...(await load()).default.flags, ...ENV_FLAGS });
    lines.push(`eddy ${name}`, ...flags.map((flag) => `eddy ${name} --${flag}`));
  }
  return lines;
}
