/** The former paths of pages lead on in a package, and a clone has none. `installs` tries each real install. */
import { expect, test } from "bun:test";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { cp } from "node:fs/promises";
import { dirname, join } from "node:path";
import { $ } from "bun";
import manifest from "../../package.json";
import { writeLinks } from "../../tools/moved_pages.js";
import moved from "../../tools/moved_pages.json";
import { cleanEnv, ROOT } from "../hosts/inside/process.ts";
import { pages } from "../support/pages.ts";
import { scratch } from "../surfaces/cli/process.ts";

const env = cleanEnv({ PATH: `${ROOT}/node_modules/.bin:${process.env.PATH}` });
const sh = (command: string, cwd: string) => $`bash -c ${command}`.cwd(cwd).env(env).quiet();
const listOf = (folder: string) => readdirSync(join(folder, "docs"), { recursive: true }).sort();

/** Writes a clone with the manual and the scripts, but without packages and the build. */
async function cloneAt(folder: string): Promise<string> {
  const { name, version, type, files, scripts } = manifest;
  for (const { path, text } of pages) await Bun.write(join(folder, path), text);
  for (const tool of ["moved_pages.js", "moved_pages.json", "dev_vars.js"])
    await cp(join(ROOT, "tools", tool), join(folder, "tools", tool));
  await Bun.write(join(folder, "tools/prepare.js"), "");
  await Bun.write(join(folder, "package.json"), JSON.stringify({ name, version, type, files, scripts }));
  return folder;
}

function expectLinks(folder: string): void {
  for (const [former, targets] of Object.entries(moved)) {
    const links = readFileSync(join(folder, "docs", former), "utf8").matchAll(/\]\((.+?)\)/g);
    expect([...links].map(([, link]) => join(dirname(former), link))).toEqual(targets);
    expect(targets.filter((path) => !existsSync(join(folder, "docs", path)))).toEqual([]);
  }
}

test.each(["npm install --offline --no-audit", "bun install", "bun --bun run prepare"])(
  "`%s` leaves no link in a clone, and removes those of an earlier checkout",
  async (command) => {
    await using folder = await scratch();
    const before = listOf(await cloneAt(folder.path));
    writeLinks(folder.file("docs"));
    await sh(command, folder.path);
    expect(listOf(folder.path)).toEqual(before);
  },
);

test.each([
  "npm pack ./eddy",
  "cd eddy && npm pack && mv *.tgz ..",
  "cd eddy && bun pm pack --destination ..",
])("`%s` packs the links, and leaves none behind", async (command) => {
  await using folder = await scratch();
  const clone = await cloneAt(folder.file("eddy"));
  const before = listOf(clone);
  await sh(`(${command}) && tar xf *.tgz`, folder.path);
  expectLinks(folder.file("package"));
  expect(listOf(clone)).toEqual(before);
});

test.each(["_cacache/tmp/git-clone", "node_modules/eddy"])(
  "an install from git writes the links in %s",
  async (path) => {
    await using folder = await scratch();
    await sh("bun run prepare", await cloneAt(folder.file(path)));
    expectLinks(folder.file(path));
  },
);
