/**
 * Writes the description of the HTTP API, which the package contains. Run it after a change of the API:
 * `node tools/openapi/main.ts`.
 *
 * @module
 */
import { writeFileSync } from "node:fs";
import { openApi } from "./document.ts";

const FILE = new URL("../../src/http/dashboard/openapi.json", import.meta.url);

writeFileSync(FILE, `${JSON.stringify(openApi(), undefined, 2)}\n`);
