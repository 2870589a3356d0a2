// needs: registry, release
/** The documentation's site: one command builds it, and all of its links lead somewhere. */
import { expect, test } from "bun:test";
import { existsSync, readdirSync } from "node:fs";
import { join, resolve } from "node:path";

const ROOT = resolve(import.meta.dir, "../..");
const SITE = join(ROOT, "docs/.vitepress/dist");
/** Installs the generators and builds the site. */
const TIMEOUT_MS = 300_000;

/** The file behind an address of the site, as a web server finds it. */
function fileAt(path: string): string {
  if (path.endsWith("/")) return `${path}index.html`;
  return /\.\w+$/.test(path) ? path : `${path}.html`;
}

interface SitePage {
  readonly ids: ReadonlySet<string>;
  readonly links: readonly string[];
}

async function read(file: string): Promise<SitePage> {
  const ids = new Set<string>();
  const links: string[] = [];
  const add = (link: string | null) => {
    if (link !== null && !/^\w+:/.test(link)) links.push(link);
  };
  await new HTMLRewriter()
    .on("[id]", { element: (element) => void ids.add(element.getAttribute("id") ?? "") })
    .on("[href]", { element: (element) => add(element.getAttribute("href")) })
    .on("[src]", { element: (element) => add(element.getAttribute("src")) })
    .transform(new Response(Bun.file(join(SITE, file))))
    .text();
  return { ids, links };
}

test(
  "`npm run docs` builds a site without broken links",
  async () => {
    const child = Bun.spawn(["npm", "run", "-s", "docs"], { cwd: ROOT, stdout: "pipe", stderr: "pipe" });
    const [out, errors] = await Promise.all([
      new Response(child.stdout).text(),
      new Response(child.stderr).text(),
    ]);
    const code = await child.exited;
    expect({ code, output: code === 0 ? "" : out + errors }).toEqual({ code: 0, output: "" });

    const files = readdirSync(SITE, { recursive: true, encoding: "utf8" }).filter((name) =>
      name.endsWith(".html"),
    );
    const site = new Map<string, SitePage>();
    for (const file of files) site.set(`/${file}`, await read(file));
    expect([...site.keys()]).toContain("/api/eddy/app.html");
    const broken: string[] = [];
    for (const [from, { links }] of site) {
      for (const link of links) {
        const { pathname, hash } = new URL(link, `http://site.test${from}`);
        const file = decodeURIComponent(fileAt(pathname));
        const isThere =
          hash === ""
            ? existsSync(join(SITE, file))
            : site.get(file)?.ids.has(decodeURIComponent(hash.slice(1)));
        if (isThere !== true) broken.push(`${from}: ${link}`);
      }
    }
    expect(broken).toEqual([]);
  },
  TIMEOUT_MS,
);
