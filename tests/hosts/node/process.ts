/**
 * Node as a process that tests start.
 *
 * @module
 */
import { join } from "node:path";
import { ROOT } from "../inside/process.ts";

/** The binary in the npm package; the machine's own Node may be too old. */
export const NODE = join(ROOT, "node_modules/.bin/node");
