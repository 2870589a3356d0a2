/**
 * Leaves a link at the former path of each page in `moved_pages.json`. Messages, templates and the
 * `AGENTS.md` of earlier releases name those paths in an installed package. A clone gets no links.
 * This is JavaScript for the same reason as `prepare.js`.
 *
 * @module
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmdirSync, rmSync, writeFileSync } from "node:fs";
import { join, sep } from "node:path";
import { dirname, relative } from "node:path/posix";
import process from "node:process";

/** @type {Record<string, string[]>} */
const moved = JSON.parse(readFileSync(new URL("moved_pages.json", import.meta.url), "utf8"));

/** @param {string} docs the folder of the manual. */
export function writeLinks(docs) {
  for (const [former, pages] of Object.entries(moved)) {
    const folder = dirname(former);
    const links = pages.map((page) => `[${page}](${relative(folder, page)})`);
    mkdirSync(join(docs, folder), { recursive: true });
    writeFileSync(join(docs, former), `This page has moved to ${links.join(" and ")}.\n`);
  }
}

/** @param {string} docs the folder of the manual. */
function removeLinks(docs) {
  for (const former of Object.keys(moved)) {
    const folder = join(docs, dirname(former));
    rmSync(join(docs, former), { force: true });
    if (existsSync(folder) && readdirSync(folder).length === 0) rmdirSync(folder);
  }
}

/** @param {string | undefined} step the script in `package.json` that runs this file. */
function runAt(step) {
  // An install from git builds Eddy in npm's cache or in the project, and need not run `prepack`.
  const folders = process.cwd().split(sep);
  const isFromGit = folders.includes("_cacache") || folders.includes("node_modules");
  // `prepare` also runs between `prepack` and `postpack`.
  const isPacking = ["pack", "publish"].includes(process.env.npm_command ?? "");
  if (isFromGit || step === "prepack") writeLinks("docs");
  else if (step === "postpack" || !isPacking) removeLinks("docs");
}

// `eddy init` loads this file.
if (process.argv[1]?.endsWith("moved_pages.js")) runAt(process.argv[2]);
