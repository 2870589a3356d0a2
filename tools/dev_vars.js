/**
 * Gives `wrangler dev` a token for the dashboard. Git ignores the file, and wrangler never deploys it.
 * This is JavaScript for the same reason as `prepare.js`.
 *
 * @module
 */
import { randomUUID } from "node:crypto";
import { existsSync, writeFileSync } from "node:fs";
import { sep } from "node:path";
import process from "node:process";

const isDependency = process.cwd().split(sep).includes("node_modules");
if (!isDependency && !existsSync(".dev.vars")) writeFileSync(".dev.vars", `EDDY_TOKEN=${randomUUID()}\n`);
