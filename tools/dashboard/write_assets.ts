/**
 * Writes the dashboard's files into a built package, as the folder `assets` for a Worker's static assets.
 * Usage: `node tools/dashboard/write_assets.ts dist`.
 *
 * @module
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { FILES } from "../../src/http/dashboard/files.ts";
import { ASSETS_FOLDER } from "../../src/http/dashboard/routes.ts";

const [built] = process.argv.slice(2);
if (built === undefined) throw new Error("Missing folder. Pass the output folder of tsc, such as dist");

const folder = join(built, "assets", ASSETS_FOLDER);
mkdirSync(folder, { recursive: true });
for (const [name, text] of Object.entries(FILES)) writeFileSync(join(folder, name), text);
