/**
 * Runs a command from its arguments.
 *
 * @module
 */
import { didYouMean, isPlain } from "../../src/util/validate.ts";
import { type Command, type Context, MISUSED } from "./command.ts";
import { parseFlags } from "./input/flags.ts";
import { report } from "./output/error_report.ts";
import { commandHelp, overview } from "./output/help.ts";
import { printable } from "./output/printable.ts";
import { withPartitionFlags } from "./partitions/choice.ts";
import { runInPartitions } from "./partitions/run.ts";
import { ENV_FLAGS, loadEnvFiles } from "./process/env_files.ts";
import { VERSION } from "./version.ts";

/** Loads each command by its name. */
export type Commands = Readonly<Record<string, () => Promise<{ readonly default: Command }>>>;

/** Runs the command that the first argument names, and returns its exit code. Never rejects. */
export async function runCommand(
  commands: Commands,
  args: readonly string[],
  context: Context,
): Promise<number> {
  const { io } = context;
  const [name, ...rest] = args;
  if (name === "--version" || name === "-v") {
    io.out(VERSION);
    return 0;
  }
  // `help COMMAND` is `COMMAND --help`.
  if (name === "help" && rest[0] !== undefined)
    return await runCommand(commands, [rest[0], "--help"], context);
  if (name === undefined || name === "--help" || name === "-h" || name === "help") {
    const all = await Promise.all(Object.values(commands).map(async (load) => (await load()).default));
    io[name === undefined ? "err" : "out"](overview(all, context.shell));
    return name === undefined ? MISUSED : 0;
  }
  const load = Object.hasOwn(commands, name) ? commands[name] : undefined;
  if (load === undefined) {
    io.err(printable(wrongCommand(name, Object.keys(commands))));
    io.err(`See \`${context.shell.start.any} --help\`.`);
    return MISUSED;
  }
  try {
    const command = (await load()).default;
    if (asksForHelp(rest)) {
      io.out(commandHelp(command, context.shell));
      return 0;
    }
    const parsed = parseFlags(
      { ...withPartitionFlags(command.flags), ...ENV_FLAGS },
      rest,
      command.fileOptions,
    );
    const envFiles = await loadEnvFiles(parsed.flags, context.shell, io);
    return await runInPartitions(command, { ...context, envFiles, takesUrl: "url" in command.flags }, parsed);
  } catch (error) {
    return report(error, name, context);
  }
}

function wrongCommand(name: string, known: readonly string[]): string {
  return name.startsWith("-")
    ? `Expected a command before "${name.replace(/=.*/s, "")}". Use one of ${known.join(", ")}`
    : `Unknown command${isPlain(name) ? ` "${name}"` : ""}. ${didYouMean(name, known)}`;
}

function asksForHelp(args: readonly string[]): boolean {
  const end = args.indexOf("--");
  return args.slice(0, end < 0 ? undefined : end).some((arg) => arg === "--help" || arg === "-h");
}
