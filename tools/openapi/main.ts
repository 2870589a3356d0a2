/**
 * Writes the description of the HTTP API, which the package contains. The build runs this.
 *
 * @module
 */
import { writeFileSync } from "node:fs";
import { openApi } from "./document.ts";

const FILE = new URL("../../src/http/dashboard/openapi.json", import.meta.url);

writeFileSync(FILE, `${JSON.stringify(openApi(), undefined, 2)}\n`);
