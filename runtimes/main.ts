#!/usr/bin/env node
/**
 * The package's command, `eddy`. Starts the program of the runtime that runs this file.
 *
 * @module
 */
import { existsSync } from "node:fs";
import process from "node:process";
import { PROJECT_BUN, runOnProjectBun } from "./project_bun.ts";

const runtime = "Bun" in globalThis ? "bun" : "Deno" in globalThis ? "deno" : "node";

// An older Node may be unable to load the program, so this check comes before its import.
const isTooOld = runtime === "node" && Number.parseInt(process.versions.node, 10) < 26;

if (isTooOld && existsSync(PROJECT_BUN)) {
  process.exitCode = await runOnProjectBun();
} else if (isTooOld) {
  process.stderr.write(`Eddy needs Node 26 or later, Bun or Deno. This is Node ${process.versions.node}.
For a newer Node in this folder alone, run \`npm install node\`. Then run the command from a script in package.json.
`);
  process.exitCode = 1;
} else {
  await import(`./${runtime}/main.ts`);
}
