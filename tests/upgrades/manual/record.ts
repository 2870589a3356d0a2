/**
 * Writes this checkout's commands and samples to `samples.md`, with the errors that the compiler finds in them.
 * Run it on the commit of a release, after the build:
 *
 * `npx bun tests/upgrades/manual/record.ts`
 *
 * @module
 */
import { FILE_LINE, filesAfter, GUIDE } from "../../package/guide/files.ts";
import { blocksOf, type Page, pages } from "../../support/pages.ts";
import { offeredCommands } from "./commands.ts";
import { errorsOf } from "./compile.ts";

const manual = pages.filter(({ path }) => !path.includes("upgrading"));
const words = new Set(manual.flatMap(({ text }) => text.match(/(?:run |task |--)[\w:-]+/g) ?? []));
const fenced = (language: string, body: string): string => `\`\`\`${language}\n${body}\`\`\`\n`;

/** A page of the guide gets the files that its reader has by then, since it imports them. */
function programsOf(page: Page): string[] {
  const own = page.blocks.filter(({ language }) => language === "ts").map(({ body }) => body);
  if (!GUIDE.includes(page)) return own;
  const files = Object.entries(filesAfter(page)).filter(([name]) => name.endsWith(".ts"));
  return [
    ...files.map(([name, text]) => `// ${name}\n${text.replace(`// ${name}\n`, "")}`),
    ...own.filter((body) => !FILE_LINE.test(body)),
  ];
}

/** The manual lists every command, but only some flags, scripts and tasks. */
function isTaught(command: string): boolean {
  const [word] = /^(?:npm|deno) (.+)|(--.+)/.exec(command)?.slice(1).filter(Boolean) ?? [];
  return word === undefined || words.has(word);
}

const commands = (await offeredCommands()).filter(isTaught);
const sections = manual
  .map((page) => [`## ${page.path}\n`, ...programsOf(page).map((body) => fenced("ts", body))])
  .filter((section) => section.length > 1);
const samples = sections.flat().join("\n");
const list = (name: string, lines: string[]) =>
  `## ${name}\n\n${fenced("console", `${lines.join("\n")}\n`)}\n`;
// Only the release tests install the recipes' frameworks, so their names are missing here.
const text = list("commands", commands) + list("errors", await errorsOf(blocksOf(samples))) + samples;
await Bun.write(`${import.meta.dir}/samples.md`, text);
console.log(`The checksum for manual.test.ts is ${Bun.SHA256.hash(text, "hex")}`);
