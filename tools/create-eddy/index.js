#!/usr/bin/env node
/**
 * Runs `eddy init` of the clone around this folder, or of the Eddy that is installed beside it. Eddy is no
 * dependency of this package, because a registry may have someone else's package under that name.
 */
import { existsSync } from "node:fs";

const main = ["../..", "../eddy"]
  .map((folder) => new URL(`${folder}/dist/runtimes/main.js`, import.meta.url))
  .find(existsSync);
if (main === undefined) {
  console.error("Eddy was not found. Run `npm ci` in its clone, and then the create-eddy of that clone.");
  process.exit(1);
}
process.argv.splice(2, 0, "init");
await import(main.href);
