/**
 * Gets an earlier commit from the git history, in a form that can be bundled as a Worker.
 *
 * @module
 */
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT, unpack } from "../../tests/upgrades/stored/releases.ts";

/** The build makes this file. No bench opens the dashboard, so today's will do. */
const ASSETS = "src/http/dashboard/assets.ts";

export function unpackForWorkers(commit: string): ReturnType<typeof unpack> {
  const earlier = unpack(commit);
  copyFileSync(join(ROOT, ASSETS), join(earlier.root, ASSETS));
  return earlier;
}
