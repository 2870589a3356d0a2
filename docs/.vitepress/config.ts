/**
 * The documentation as a site. The list of pages in `README.md` is its sidebar, and its `llms.txt`.
 *
 * @module
 */
import { copyFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { defineConfig } from "vitepress";

const DOCS = join(import.meta.dirname, "..");
const DESCRIPTION = "Background jobs and workflows on Bun, Deno, Node and Cloudflare Workers";

interface Group {
  readonly text: string;
  readonly items: { readonly text: string; readonly link: string; readonly about: string }[];
}

/** Reads the groups of links: a line in bold, then a list. */
function readGroups(): Group[] {
  const groups: Group[] = [];
  const list = readFileSync(join(DOCS, "README.md"), "utf8").replaceAll(/\n {2}(?=\S)/g, " ");
  for (const line of list.split("\n")) {
    const [, text] = /^\*\*(.+)\*\*$/.exec(line) ?? [];
    if (text !== undefined) groups.push({ text, items: [] });
    if (!/^(-|\d+\.) /.test(line)) continue;
    for (const [, title = "", link = "", about = ""] of line.matchAll(
      /\[([^\]]+)\]\(([^)]+)\)(?:: ([^[]+$))?/g,
    ))
      groups.at(-1)?.items.push({ text: title, link, about });
  }
  return groups;
}

/** Returns a link to each page of the API reference, in the order of the package's import paths. */
function readReference(): Group {
  const { exports } = JSON.parse(readFileSync(join(DOCS, "../package.json"), "utf8")) as {
    exports: Record<string, unknown>;
  };
  const paths = Object.keys(exports).map((path) => path.replace(/^\./, "eddy"));
  const items = paths
    .map((text) => ({ text, link: `api/${text}.md`, about: "" }))
    .filter(({ link }) => existsSync(join(DOCS, link)));
  return { text: "API reference", items };
}

const groups = [...readGroups(), readReference()];

export default defineConfig({
  title: "Eddy",
  description: DESCRIPTION,
  lang: "en",
  head: [["link", { rel: "icon", href: "/icon.svg" }]],
  cleanUrls: true,
  rewrites: { "README.md": "index.md" },
  markdown: {
    languageAlias: { conf: "nginx", redis: "shell" },
    // The anchors of headings are the same as on GitHub.
    anchor: {
      slugify: (heading) =>
        heading
          .toLowerCase()
          .replace(/[^\w\- ]/g, "")
          .replaceAll(" ", "-"),
    },
  },
  transformPageData(page) {
    // The reference has a heading for each parameter list.
    if (page.relativePath.startsWith("api/")) page.frontmatter.outline = [2, 3];
  },
  themeConfig: {
    logo: "/icon.svg",
    nav: [
      { text: "Guide", link: "/guide/start" },
      { text: "API reference", link: "/api/eddy/app" },
    ],
    sidebar: groups.map(({ text, items }, index) => ({
      text,
      collapsed: index > 0,
      items: items.map((item) => ({ text: item.text, link: `/${item.link.replace(/\.md$/, "")}` })),
    })),
    outline: "deep",
    search: {
      provider: "local",
      // The manual comes before the API reference.
      options: {
        miniSearch: {
          searchOptions: {
            boostDocument: (page: string) => (page.startsWith("/api/") ? 0.2 : 1),
            // Nearly every section has these words.
            boostTerm: (term: string) => (/^(jobs?|queues?|an?|the|to|of|on|in)$/.test(term) ? 0.2 : 1),
          },
        },
      },
    },
  },
  /** Language models read `llms.txt`, and the pages as Markdown. */
  buildEnd({ outDir }) {
    const lines = groups.flatMap(({ text, items }) => [
      `\n## ${text}\n`,
      ...items.map((item) => `- [${item.text}](/${item.link})${item.about === "" ? "" : `: ${item.about}`}`),
    ]);
    writeFileSync(join(outDir, "llms.txt"), `# Eddy\n\n> ${DESCRIPTION}\n${lines.join("\n")}\n`);
    for (const { link } of groups.flatMap(({ items }) => items)) {
      mkdirSync(dirname(join(outDir, link)), { recursive: true });
      copyFileSync(join(DOCS, link), join(outDir, link));
    }
  },
});
