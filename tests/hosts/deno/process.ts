/**
 * Deno as a process that tests start.
 *
 * @module
 */
import { join } from "node:path";
import { cleanEnv, ROOT } from "../inside/process.ts";

export { ROOT };
export const denoEnv = cleanEnv;

/** The binary in the npm package. */
export const DENO = join(ROOT, "node_modules/.bin/deno");
