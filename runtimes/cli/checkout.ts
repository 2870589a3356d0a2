/**
 * Detects Eddy's own checkout, which has scripts, tasks and examples that a user's project lacks.
 *
 * @module
 */
import { resolve } from "node:path";
import process from "node:process";
import { ownPath } from "./module_path.ts";

/** The folder of Eddy's package.json and deno.json. */
const ROOT = resolve(ownPath("."));

/** True if the current folder is Eddy's checkout. */
export function inCheckout(): boolean {
  try {
    return process.cwd() === ROOT;
  } catch {
    // The folder was removed, or Deno does not permit reading its name.
    return false;
  }
}
