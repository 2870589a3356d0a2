/**
 * Runs a command from its arguments.
 *
 * @module
 */
import { isEddyError, noError } from "../src/errors.ts";
import { didYouMean, isPlain } from "../src/util/validate.ts";
import { type Command, type Context, FAILED, MISUSED } from "./command.ts";
import { ENV_FLAGS, loadEnvFiles } from "./env_files.ts";
import { CommandError, parseFlags, UsageError } from "./flags.ts";
import { commandHelp, invocation, overview } from "./help.ts";
import { InputError } from "./io.ts";
import { printable } from "./printable.ts";
import { placesOf } from "./stack_trace.ts";
import { StoppedError } from "./stop_signal.ts";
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
    const parsed = parseFlags({ ...command.flags, ...ENV_FLAGS }, rest, command.fileOptions);
    const envFiles = await loadEnvFiles(parsed.flags, context.shell, io);
    return await command.run({ ...context, envFiles }, parsed);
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

/** Prints an error and returns the exit code. */
function report(error: unknown, name: string, { io, shell }: Context): number {
  if (error instanceof UsageError) {
    io.err(printable(error.message));
    io.err(`See \`${invocation(name, shell)} --help\`.`);
    return MISUSED;
  }
  const lines = linesOf(error);
  for (const line of lines) io.err(printable(line));
  // Users of a script cannot pass Deno's flags themselves, so they get a hint that fits the script.
  const flags = new Set(lines.join(" ").match(/--allow-[a-z]+/g));
  if (flags.size > 0 && shell.permissionHint !== undefined)
    io.err(shell.permissionHint(name, [...flags].join(" and ")));
  return error instanceof StoppedError ? error.code : FAILED;
}

/** The end of Deno's message about a missing permission. It only helps users who typed `deno run`. */
const RUN_AGAIN = /, run again with the (--allow-[a-z]+) flag/;

/**
 * Returns an error as lines for the user. Eddy's own errors show their message, and system errors their code,
 * call and path. Other errors show only their class and stack, because their message may contain a job's body
 * or a token.
 */
function linesOf(error: unknown): string[] {
  if (isEddyError(error) || error instanceof StoppedError || error instanceof InputError) {
    return [error.message];
  }
  if (error instanceof CommandError) return [error.message, ...stackOf(error.cause)];
  if (!(error instanceof Error)) return [`Failed: ${noError(error)}`];
  // Deno's message names the file, variable or host.
  if (error.name === "NotCapable") {
    return [`Missing permission: ${error.message.replace(RUN_AGAIN, " ($1)")}`];
  }
  const failed = systemFault(error) ?? `${classOf(error)} in Eddy or in the worker's code`;
  return [`Failed: ${failed}`, ...stackOf(error)];
}

/** Returns an error's stack as lines. Empty for Eddy's own errors, whose messages say enough. */
function stackOf(error: unknown): string[] {
  return isEddyError(error) ? [] : placesOf(error).map((place) => `    at ${place}`);
}

/** Returns the text for an error of the operating system: `ENOENT: open the/path`. */
function systemFault(error: Error): string | undefined {
  const { code, syscall, path } = error as { code?: unknown; syscall?: unknown; path?: unknown };
  if (typeof code !== "string" || !/^E[A-Z0-9]+$/.test(code)) return undefined;
  const call = [syscall, path].filter((part) => typeof part === "string" && part !== "").join(" ");
  return call === "" ? code : `${code}: ${call}`;
}

/** Returns the name of an error's class, or its `name` if the class is just `Error`. */
function classOf(error: Error): string {
  const name = error.constructor?.name ?? "";
  const said = name === "" || name === "Error" ? error.name : name;
  return /^[\w$.]{1,100}$/.test(said) ? said : "Error";
}
