/** Checks the documentation without running it: its links, settings and file names. */
import { describe, expect, test } from "bun:test";
import { existsSync, globSync, readFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";
import * as eddy from "../../src/mod.ts";
import { type Page, pageAt, pages } from "../support/pages.ts";

const ROOT = resolve(import.meta.dir, "../..");
const read = (path: string): Page => ({ path, text: readFileSync(join(ROOT, path), "utf8"), blocks: [] });
const CHANGELOG = read("CHANGELOG.md");
/** These pages are not in the package. */
const FOR_CONTRIBUTORS = [
  "CONTRIBUTING.md",
  "bench/README.md",
  ...globSync("contributing/*.md", { cwd: ROOT }),
].map(read);
/** `console` is for commands that need an account or a server of the reader's. */
const LANGUAGES = ["ts", "js", "sh", "json", "toml", "text", "console", "conf", "dockerfile", "redis", "sql"];

test("code blocks are in known languages", () => {
  const unknown = pages.flatMap(({ path, blocks }) =>
    blocks
      .filter(({ language }) => !LANGUAGES.includes(language))
      .map(({ language }) => `${path}: ${language}`),
  );
  expect(unknown).toEqual([]);
});

test("only other products' code is in js blocks", () => {
  const withJs = pages.filter(({ blocks }) => blocks.some(({ language }) => language === "js"));
  expect(withJs.map(({ path }) => path)).toEqual(["docs/recipes/moving-workflows.md"]);
  for (const { language, body } of withJs.flatMap(({ blocks }) => blocks))
    if (language === "js") expect(body).not.toMatch(/eddy|\bjobs\./);
});

test("settings can be parsed", () => {
  for (const { language, body } of pages.flatMap(({ blocks }) => blocks)) {
    if (language === "json") expect(JSON.parse(body)).toBeObject();
    if (language === "toml") expect(Bun.TOML.parse(body)).toBeObject();
  }
});

describe("links", () => {
  /** The links of a page, without those in code. */
  const linksOf = ({ text }: Page) =>
    [...text.replace(/^```[\s\S]*?^```$/gm, "").matchAll(/\]\(([^)]+)\)/g)]
      .map(([, link = ""]) => link)
      .filter((link) => !/^https?:/.test(link));

  test("lead to files and headings that are there", async () => {
    const broken: string[] = [];
    for (const page of [...pages, CHANGELOG, ...FOR_CONTRIBUTORS]) {
      for (const link of linksOf(page)) {
        const [path = "", anchor] = link.split("#");
        const target = path === "" ? join(ROOT, page.path) : join(ROOT, dirname(page.path), path);
        const isThere =
          existsSync(target) &&
          (anchor === undefined || anchorsOf(await readFile(target, "utf8")).has(anchor));
        if (!isThere) broken.push(`${page.path}: ${link}`);
      }
    }
    expect(broken).toEqual([]);
  });

  test("work in the installed package", async () => {
    const pack = Bun.spawn(["npm", "pack", "--dry-run", "--json", "--ignore-scripts"], {
      cwd: ROOT,
      stderr: "ignore",
    });
    const [{ files }] = (await new Response(pack.stdout).json()) as [{ files: { path: string }[] }];
    const packed = new Set(files.map(({ path }) => path));
    const targets = [...pages, CHANGELOG].flatMap((page) => [
      page.path,
      ...linksOf(page).map((link) =>
        join(dirname(page.path), link.replace(/#.*/, "") || basename(page.path)),
      ),
    ]);
    expect([...new Set(targets)].filter((path) => !packed.has(path))).toEqual([]);
    expect([...packed].filter((path) => /^docs\/(api|node_modules|\.vitepress)\//.test(path))).toEqual([]);
    expect(FOR_CONTRIBUTORS.filter(({ path }) => packed.has(path))).toEqual([]);
  }, 240_000);

  function anchorsOf(text: string): Set<string> {
    const headings = text.matchAll(/^#+ (.+)$/gm);
    return new Set(
      [...headings].map(([, heading = ""]) =>
        heading
          .toLowerCase()
          .replace(/[^\w\- ]/g, "")
          .replaceAll(" ", "-"),
      ),
    );
  }

  test("reach every page from the list in docs/README.md", () => {
    const listed = linksOf(pageAt("docs/README.md")).map((link) => join("docs", link));
    const others = pages
      .map(({ path }) => path)
      .filter((path) => !["README.md", "docs/README.md"].includes(path));
    expect(others.filter((path) => !listed.includes(path))).toEqual([]);
  });
});

test("the table of errors has each exported class", () => {
  const { text } = pageAt("docs/reference/apps.md");
  const classes = Object.keys(eddy).filter((name) => /^[A-Z]\w+Error$/.test(name));
  expect(classes).toContain("EnqueueError");
  expect(classes.filter((name) => !text.includes(`\`${name}\``))).toEqual([]);
});

test("source files that are named exist", async () => {
  const named = [...pages, ...FOR_CONTRIBUTORS].flatMap(({ path, text }) =>
    [
      ...text.matchAll(
        /`((?:src|adapters|runtimes|examples|tests|worker|job|workflow|producer|doctor|define)\/[\w/.]+)`/g,
      ),
    ].map(([, file = ""]) => ({ path, file })),
  );
  expect(named.length).toBeGreaterThan(10);
  const missing = named.filter(
    ({ file }) => !existsSync(join(ROOT, file)) && !existsSync(join(ROOT, "src", file)),
  );
  expect(missing).toEqual([]);
});
