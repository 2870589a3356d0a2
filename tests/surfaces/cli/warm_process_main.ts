/**
 * The program of `warm_process.ts`. Runs a command for each line of standard input. After each command, it
 * prints the request's id and the exit code to both output streams.
 *
 * @module
 */
import { resolve } from "node:path";
import process from "node:process";
import { COMMANDS } from "../../../runtimes/cli/main.ts";
import { processIo } from "../../../runtimes/cli/output/io.ts";
import { runCommand } from "../../../runtimes/cli/run.ts";
import { bunShell } from "../../../runtimes/cli/shells/bun.ts";

export interface CommandRequest {
  readonly id: string;
  readonly args: readonly string[];
  readonly cwd: string;
  readonly env: Readonly<Record<string, string>>;
  readonly input: string;
}

const ROOT = resolve(import.meta.dir, "../../..");
const LIBRARY = ["src", "adapters", "runtimes", "node_modules"].map((folder) => `${ROOT}/${folder}/`);
const INHERITED = { ...process.env };

let input = "";
const io = processIo(async function* () {
  if (input !== "") yield new TextEncoder().encode(input);
});

/** Makes the next command load the worker's files again. */
function forgetWorkers(): void {
  for (const path of Object.keys(require.cache)) {
    const isLibrary = !path.startsWith("/") || LIBRARY.some((folder) => path.startsWith(folder));
    if (!isLibrary && path !== import.meta.path) delete require.cache[path];
  }
}

for await (const line of console) {
  if (line === "") continue;
  const request: CommandRequest = JSON.parse(line);
  for (const name of Object.keys(process.env)) if (!(name in INHERITED)) delete process.env[name];
  Object.assign(process.env, request.env);
  process.chdir(request.cwd);
  input = request.input;
  const shell = bunShell();
  const context = {
    shell,
    io,
    platform: shell.platform,
    env: process.env,
    loaded: {},
    atSecondSignal: () => () => {},
  };
  const code = await runCommand(COMMANDS, request.args, context);
  forgetWorkers();
  // The test may delete its folder now.
  process.chdir("/");
  io.out(`${request.id} ${code}`);
  io.err(`${request.id} ${code}`);
}
process.exit();
