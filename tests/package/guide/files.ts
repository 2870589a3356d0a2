/** The files that a reader of the guide has written by the end of each page. */
import { type Page, pageAt } from "../../support/pages.ts";

/** The guide's pages, in the order of the manual's index. */
export const GUIDE: readonly Page[] = [...pageAt("docs/README.md").text.matchAll(/guide\/\w+\.md/g)].map(
  ([path]) => pageAt(`docs/${path}`),
);
export const SERVICE_URL = "http://127.0.0.1:9000";

/** Matches a block's first line if that names a file, as in `// index.ts, continued`. */
export const FILE_LINE = /^(?:\/\/|#) (\S+)(, continued)?\n/;

export function filesAfter(last: Page): Record<string, string> {
  const files: Record<string, string> = {};
  for (const { blocks, text } of GUIDE.slice(0, GUIDE.indexOf(last) + 1)) {
    for (const { body } of blocks) {
      const [, name, continued] = FILE_LINE.exec(body) ?? [];
      if (name !== undefined) files[name] = continued ? `${files[name]}\n${body}` : body;
    }
    const [, options] = /`worker.ts`, (?:and )?pass `([^`]+)`/.exec(text) ?? [];
    if (options !== undefined)
      files["worker.ts"] = `${files["worker.ts"]}`.replace("queues: [", `${options},\n  $&`);
    const [, queue] = /Add `(\w+)` to the queues in `worker.ts`/.exec(text) ?? [];
    if (queue === undefined) continue;
    const listed = files["worker.ts"]?.replace("queues: [", `$&${queue}, `);
    files["worker.ts"] = `import { ${queue} } from "./${queue}.ts";\n${listed}`;
  }
  return files;
}

/** Returns the guide's first command that has these words, from a block or from the text. */
export function commandWith(words: string): string {
  const commands = GUIDE.flatMap(({ blocks, text }) => [
    ...blocks.filter(({ language }) => language !== "ts").flatMap(({ body }) => body.split("\n")),
    ...[...text.matchAll(/`((?:npx|bun --bun) [^`]+)`/g)].map(([, command = ""]) => command),
  ]);
  const command = commands.find((one) => one.includes(words));
  if (command === undefined) throw new Error(`The guide has no command with "${words}"`);
  return command;
}
