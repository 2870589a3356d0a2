/**
 * The `AGENTS.md` of a new project, which coding tools read. It has the manual's rules and its index.
 *
 * @module
 */
import { readFileSync } from "node:fs";
import { join, posix } from "node:path";

/** The manual's folder in a project that has installed Eddy. */
const INSTALLED = "node_modules/eddy/docs";
const INDEX = "README.md";

const OPENING = `# Background jobs with Eddy

\`worker.ts\` has this project's queues, and \`README.md\` has the commands that run and test them.
Read the manual's page before you use a part of Eddy. Do not guess its API from other job queues.
The manual is in \`${INSTALLED}\` after an install. If it differs from this file, follow the manual.
Install Eddy only from the copy that \`package.json\` names. The name \`eddy\` on npm may be someone else's.`;

/** Each has a section "The rules of SUBJECT" on any page, or "The rules" on a page with that title. */
const SUBJECTS: readonly string[] = ["handlers", "workflows"];
const RULES = /^## The rules(?: of (.+))?\n([\s\S]*?)(?=^## |(?![\s\S]))/gm;
/** Matches the target of a link within the manual: a file, an anchor or both. */
const LINK = /\]\((?!\w+:)([^)#]*)(#[^)]*)?\)/g;

/**
 * Returns the file's text, from the manual in the folder `docs`.
 *
 * @throws {Error} if the manual lacks a section with rules.
 */
export function agentsFile(docs: string): string {
  // Git may have checked the pages out with the line ends of Windows.
  const read = (page: string): string => readFileSync(join(docs, page), "utf8").replaceAll("\r\n", "\n");
  const index = read(INDEX);
  const rules = new Map<string | undefined, string>();
  for (const [, page] of index.matchAll(LINK)) {
    if (!page?.endsWith(".md")) continue;
    const text = read(page);
    const title = /^# (.+)/.exec(text)?.[1]?.toLowerCase();
    for (const [, subject = title, body = ""] of text.matchAll(RULES))
      rules.set(subject, withInstalledLinks(page, body));
  }
  const sections = SUBJECTS.flatMap((subject) => {
    const heading = `## The rules of ${subject}`;
    if (!rules.get(subject)) throw new Error(`No page in docs/${INDEX} has the section "${heading}"`);
    return [heading, rules.get(subject)];
  });
  const contents = withInstalledLinks(INDEX, index.replace(/^# .+/, "").replace(/^#/gm, "##"));
  return `${[OPENING, ...sections, "## The manual", contents].join("\n\n")}\n`;
}

/** Returns a part of a page, with links that start at the project's folder. */
function withInstalledLinks(page: string, part: string): string {
  return part.trim().replace(LINK, (_, file: string, anchor: string = "") => {
    const target = file === "" ? page : posix.join(posix.dirname(page), file);
    return `](${posix.join(INSTALLED, target)}${anchor})`;
  });
}
