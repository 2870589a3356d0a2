/**
 * Reads the places from an error's stack.
 *
 * @module
 */

import { withoutSecrets } from "../../../src/error_secrets.ts";
import { counted } from "../../../src/util/counted.ts";
import { ownPath } from "../module_path.ts";

/** Eddy's own code. A worker on another machine has it in its own package. */
const OWN_CODE = [ownPath("src/"), ownPath("joined/"), "/node_modules/eddy/"];

export function isOwnFrame(line: string): boolean {
  return /^\s*at /.test(line) && OWN_CODE.some((path) => line.includes(path));
}

/** Returns the lines of a stack, with one line for each series of Eddy's own frames. */
export function foldedStack(stack: string): string[] {
  const lines: string[] = [];
  let folded = 0;
  for (const line of stack.split("\n")) {
    // The runtime's frames between them belong to the series.
    folded = isOwnFrame(line) || (folded > 0 && /\((node|native):/.test(line)) ? folded + 1 : 0;
    if (folded > 1) lines.pop();
    lines.push(folded === 0 ? line : `    … ${counted(folded, "frame")} in Eddy`);
  }
  return lines;
}

/** The most places that are shown. */
const PLACES = 5;

/**
 * Returns the first places of an error's stack as `file:line:column`, without those in the runtime. Never
 * throws, even if the error's getters do.
 */
export function placesOf(error: unknown): string[] {
  try {
    return error instanceof Error ? placesIn(error) : [];
  } catch {
    return [];
  }
}

function placesIn(error: Error): string[] {
  const stack = String(error.stack ?? "");
  // Skip the message, which may contain text that looks like a place.
  const message = stack.indexOf(String(error.message));
  return stack
    .slice(message < 0 ? 0 : message + String(error.message).length)
    .split("\n")
    .map(withoutSecrets)
    .flatMap((line) => /^\s*at (?:.* \()?(?:async )?(\S.*:\d+:\d+)\)?$/.exec(line)?.[1] ?? [])
    .filter((place) => !place.startsWith("node:"))
    .slice(0, PLACES);
}
