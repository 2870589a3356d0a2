/**
 * Leaves a link at the former path of each page in `moved_pages.json`. Messages, templates and the
 * `AGENTS.md` of earlier releases name those paths. The links are packed, and git ignores them.
 * This is JavaScript for the same reason as `prepare.js`.
 *
 * @module
 */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, relative } from "node:path/posix";

const moved = JSON.parse(readFileSync("tools/moved_pages.json", "utf8"));
for (const [former, pages] of Object.entries(moved)) {
  const folder = dirname(former);
  const links = pages.map((page) => `[${page}](${relative(folder, page)})`);
  mkdirSync(`docs/${folder}`, { recursive: true });
  writeFileSync(`docs/${former}`, `This page has moved to ${links.join(" and ")}.\n`);
}
