/**
 * Writes `assets.ts`: the page, its script and its style as strings. So they need no files at run time, and
 * work in a bundle too.
 *
 * @module
 */
import { join } from "node:path";

const FOLDER = join(import.meta.dir, "../../src/http/dashboard");
const read = (path: string) => Bun.file(join(FOLDER, path)).text();
const hashOf = (text: string) => Bun.hash(text).toString(36);

/** The packages whose code is in the script. Their licences ask for a notice. */
const BUNDLED = ["preact", "uplot"];

async function bundle(entry: string): Promise<string> {
  const { outputs } = await Bun.build({
    entrypoints: [join(FOLDER, entry)],
    target: "browser",
    minify: true,
    define: { "process.env.NODE_ENV": '"production"' },
  });
  const [output] = outputs;
  if (output === undefined) throw new Error(`Bun.build wrote nothing for ${entry}`);
  return await output.text();
}

async function noticeOf(name: string): Promise<string> {
  const folder = `../../../node_modules/${name}`;
  const { version } = JSON.parse(await read(`${folder}/package.json`)) as { version: string };
  return `${name} ${version}\n\n${(await read(`${folder}/LICENSE`)).trim()}\n`;
}

const script = `/*! Licences of the bundled packages: licenses.txt */\n${await bundle("page/main.tsx")}`;
const style = await bundle("page/style.css");
const page = (await read("page/index.html"))
  .replace("main.js", `main.js?${hashOf(script)}`)
  .replace("style.css", `style.css?${hashOf(style)}`);

const assets = {
  PAGE: page,
  SCRIPT: script,
  STYLE: style,
  ICON: await read("../../../docs/public/icon.svg"),
  NOTICES: (await Promise.all(BUNDLED.map(noticeOf))).join("\n---\n\n"),
  OPENAPI: JSON.stringify(JSON.parse(await read("openapi.json"))),
};
const lines = Object.entries(assets).map(
  ([name, text]) => `export const ${name}: string = ${JSON.stringify(text)};\n`,
);
const head = "/**\n * Written by `tools/dashboard/build.ts`.\n *\n * @module\n */\n";
await Bun.write(join(FOLDER, "assets.ts"), head + lines.join(""));
