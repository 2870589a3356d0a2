/** The pages that people read: README.md and those in `docs`, with their code blocks. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

const ROOT = join(import.meta.dir, "../..");
const ADAPTER_PAGE = "docs/reference/write-an-adapter.md";

export interface CodeBlock {
  readonly language: string;
  readonly body: string;
  /** The heading of the second level above the block. Empty at the top of a page. */
  readonly section: string;
  /** The name in the first line, as in `// worker.ts`. Other blocks of the page can import the file. */
  readonly file?: string;
  /** The text block that directly follows a program: what it prints. */
  readonly output?: string;
}

export interface Page {
  /** The path from the repository's folder. */
  readonly path: string;
  readonly text: string;
  readonly blocks: readonly CodeBlock[];
}

export const pages: readonly Page[] = [
  "README.md",
  ...readdirSync(join(ROOT, "docs"), { recursive: true, encoding: "utf8" })
    .filter((path) => path.endsWith(".md") && !/^(node_modules|\.vitepress|api)\//.test(path))
    .map((path) => join("docs", path))
    .sort(),
].map((path) => {
  const text = readFileSync(join(ROOT, path), "utf8");
  return { path, text, blocks: [...(path === ADAPTER_PAGE ? [copiedAdapter()] : []), ...blocksOf(text)] };
});

/** Returns the example that the page about adapters has its reader copy. The page's samples import it. */
function copiedAdapter(): CodeBlock {
  const file = "json_file_broker.ts";
  const example = readFileSync(join(ROOT, "examples", file), "utf8");
  const body = `// ${file}\n${example.replace('"../adapters/kit/mod.ts"', '"eddy/adapter-kit"')}`;
  return { language: "ts", body, section: "", file };
}

export const FRAMEWORKS_PAGE = "docs/recipes/frameworks.md";
/** The sections of that page whose frameworks only tests/package/bundlers/frameworks.test.ts installs. */
export const RELEASE_FRAMEWORKS: readonly string[] = ["Express", "NestJS", "SvelteKit", "Nuxt"];

/** Returns the page at this path. */
export function pageAt(path: string): Page {
  const page = pages.find((one) => one.path === path);
  if (page === undefined) throw new Error(`There is no page ${path}`);
  return page;
}

export function blocksOf(text: string): CodeBlock[] {
  const fence = /^```(\S*)\n([\s\S]*?)^```$(?:\n\n```text\n([\s\S]*?)^```$)?/gm;
  return [...text.matchAll(fence)].map(({ 1: language = "", 2: body = "", 3: output, index }) => {
    const section = [...text.slice(0, index).matchAll(/^## (.+)/gm)].at(-1)?.[1] ?? "";
    const [, file] = /^\/\/ (\S+\.ts)\n/.exec(body) ?? [];
    return {
      language,
      body,
      section,
      ...(file === undefined ? {} : { file }),
      ...(output === undefined ? {} : { output }),
    };
  });
}
