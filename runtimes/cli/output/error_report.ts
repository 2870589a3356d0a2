/**
 * Prints the error that has ended a command.
 *
 * @module
 */
import { isEddyError, messageOf } from "../../../src/errors.ts";
import { type Context, FAILED, MISUSED } from "../command.ts";
import { CommandError, UsageError } from "../input/flags.ts";
import { StoppedError } from "../process/stop_signal.ts";
import { invocation } from "./help.ts";
import { InputError } from "./io.ts";
import { printable } from "./printable.ts";
import { placesOf } from "./stack_trace.ts";

/** Prints an error and returns the exit code. */
export function report(error: unknown, name: string, { io, shell }: Context): number {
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
export function linesOf(error: unknown): string[] {
  if (isEddyError(error) || error instanceof StoppedError || error instanceof InputError) {
    return [error.message];
  }
  if (error instanceof UsageError) return [error.message];
  if (error instanceof CommandError) return [error.message, ...stackOf(error.cause)];
  if (!(error instanceof Error)) return [`Failed: ${messageOf(error)}`];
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
