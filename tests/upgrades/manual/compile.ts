/** Compiles the samples of pages with this checkout's package. */
import { symlinkSync } from "node:fs";
import { resolve } from "node:path";
import { linkPackages } from "../../support/linked_packages.ts";
import type { CodeBlock } from "../../support/pages.ts";
import { scratch } from "../../surfaces/cli/process.ts";

const ROOT = resolve(import.meta.dir, "../../..");
/** A declared context and an alias hold for a whole project, so such a page is a project of its own. */
const OWN_PROJECT = /interface Register|from "(@\/|#lib)/;

/** Returns the compiler's errors, one line each. A block's `section` is its page. */
export async function errorsOf(blocks: readonly CodeBlock[]): Promise<string[]> {
  const programs = blocks.filter(({ language }) => language === "ts");
  const alone = new Set(programs.filter(({ body }) => OWN_PROJECT.test(body)).map(({ section }) => section));
  const errors: string[] = [];
  for (const [page, project] of Map.groupBy(programs, ({ section }) => (alone.has(section) ? section : "")))
    errors.push(...(await compile(project, page)));
  return errors;
}

async function compile(programs: readonly CodeBlock[], aliased: string): Promise<string[]> {
  await using folder = await scratch();
  linkPackages(folder.path);
  symlinkSync(ROOT, folder.file("node_modules/eddy"));
  for (const [index, { section, file = "program.ts", body }] of programs.entries()) {
    const isTaken = await Bun.file(folder.file(`${section}/${file}`)).exists();
    await Bun.write(folder.file(`${section}/${isTaken ? file.replace(".ts", `_${index}.ts`) : file}`), body);
  }
  const paths = { "@/*": [`./${aliased}/*`, `./${aliased}/src/*`], "#lib/*": [`./${aliased}/src/lib/*`] };
  const config = { extends: `${ROOT}/tsconfig.json`, compilerOptions: { paths }, include: ["**/*"] };
  await Bun.write(folder.file("tsconfig.json"), JSON.stringify({ ...config, exclude: ["node_modules"] }));
  await Bun.write(folder.file("package.json"), '{ "type": "module" }');
  await Bun.write(folder.file("deno.d.ts"), "declare const Deno: any;");
  const { stdout, stderr } = await Bun.$`${ROOT}/node_modules/.bin/tsc`.cwd(folder.path).nothrow().quiet();
  return `${stdout}${stderr}`.match(/^\S.*/gm) ?? [];
}
