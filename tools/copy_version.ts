/**
 * Copies the version of package.json to the other files that name it. `npm version` runs this.
 *
 * @module
 */
import { $ } from "bun";
import manifest from "../package.json" with { type: "json" };

/** Only the first version in each of these files is Eddy's. */
const DECLARING = [
  "runtimes/cli/version.ts",
  "tools/create-eddy/package.json",

  "deno.json",
];

async function replace(path: string, pattern: RegExp): Promise<void> {
  await Bun.write(path, (await Bun.file(path).text()).replace(pattern, manifest.version));
}

for (const path of DECLARING) await replace(path, /(?<=(?:"version":|VERSION =) ")[^"]+/);
for (const path of (await $`git grep -lE 'eddy-[0-9].*[.]tgz' -- docs templates`.text()).trim().split("\n"))
  await replace(path, /(?<=eddy-)\d[\w.-]*(?=\.tgz)/g);
