/** `eddy init` chooses a runtime that the new project can use, and writes its files. */
import { expect, test } from "bun:test";
import { readdirSync } from "node:fs";
import { mkdir, readdir, rm, symlink, writeFile } from "node:fs/promises";
import { delimiter, dirname } from "node:path";
import { $ } from "bun";
import { agentsFile } from "../../../runtimes/cli/init/agents_file.ts";
import { ROOT } from "../../hosts/inside/process.ts";
import { NODE } from "../../hosts/node/process.ts";
import { sized } from "../../support/sized.ts";
import { eddy, scratch } from "./process.ts";

/** Runs `eddy init` with Bun, on a machine where only these programs are installed. */
async function initWith(installed: Record<string, string>) {
  await using folder = await scratch();
  await mkdir(folder.file("bin"));
  for (const [name, path] of Object.entries(installed)) await symlink(path, folder.file(`bin/${name}`));
  // npm adds the programs of the packages in the current folder.
  const path = [dirname(NODE), folder.file("bin")];
  return await eddy(["init"], { cwd: folder.path, env: { PATH: path.join(delimiter) } });
}

const NPM = Bun.which("npm")!;
/** Bun packs faster than npm. */
const ONLY_BUN = { PATH: dirname(process.execPath) };

test("Node, if Bun only belongs to Eddy's checkout", async () => {
  const { out } = await initWith({ node: NODE, npm: NPM });
  expect(out).toEndWith("  cd eddy-app && npm install && npm run hello\n\n");
});

test("Bun, if it is installed", async () => {
  const { out } = await initWith({ node: NODE, bun: process.execPath });
  expect(out).toEndWith("  cd eddy-app && bun install && bun run hello\n\n");
});

test("Bun packs Eddy on a machine without npm", async () => {
  expect((await initWith({ bun: process.execPath })).out).toContain("its own copy of Eddy: eddy-");
});

test("no runtime is installed: the message asks for a template", async () => {
  expect(await initWith({})).toMatchObject({
    code: 2,
    err: expect.stringMatching(/^Missing --template: this machine has no Bun, Deno, or Node 26 or later\n/),
  });
});

test("a folder with only npm's files, as after `npm install node`, is taken with its packages", async () => {
  await using folder = await scratch();
  await mkdir(folder.file("node_modules"));
  await Bun.write(folder.file("package-lock.json"), "{}");
  await Bun.write(
    folder.file("package.json"),
    '{ "name": "mine", "scripts": { "test": "exit 1", "lint": "x" }, "dependencies": { "node": "^26.0.0" } }',
  );
  const init = () =>
    eddy(["init", ".", "--template", "node"], { cwd: folder.path, env: sized(ONLY_BUN, {}) });
  expect(await init()).toMatchObject({ code: 0, out: expect.stringContaining("\n  npm install && npm run") });
  expect(await readdir(folder.path)).toContain("worker.ts");
  expect(await Bun.file(folder.file("package.json")).json()).toMatchObject({
    type: "module",
    scripts: { test: "node --test", lint: "x", hello: expect.any(String) },
    dependencies: { node: "^26.0.0", eddy: expect.any(String) },
  });
  expect(await init()).toMatchObject({ code: 2, err: expect.stringContaining("is not empty") });
});

test("a new git repository is taken, also through a link", async () => {
  await using folder = await scratch();
  await mkdir(folder.file("real/.git"), { recursive: true });
  await symlink(folder.file("real"), folder.file("link"));
  expect(
    await eddy(["init", "link", "--template", "node"], { cwd: folder.path, env: sized(ONLY_BUN, {}) }),
  ).toMatchObject({ code: 0 });
  expect(await readdir(folder.file("real"))).toContain("worker.ts");
});

test.each([
  [".", "{", "package.json is not a JSON object"],
  [".", "null", "package.json is not a JSON object"],
  ["package.json", "{}", 'Cannot create the folder "package.json"'],
  ["", "{}", 'Cannot create the folder ""'],
])("the folder %p beside the manifest %p is refused, and nothing is written", async (name, manifest, why) => {
  await using folder = await scratch({ "package.json": manifest });
  const { err } = await eddy(["init", name, "--template", "node"], { cwd: folder.path });
  expect(err).toContain(why);
  expect(await readdir(folder.path)).toEqual(["package.json"]);
});

test("if npm cannot pack Eddy, the message says so, and the same command works later", async () => {
  await using folder = await scratch();
  await mkdir(folder.file("bin"));
  await writeFile(folder.file("bin/npm"), "#!/bin/sh\nexit 1\n", { mode: 0o755 });
  const env = { PATH: [dirname(NODE), folder.file("bin")].join(delimiter) };
  const init = () => eddy(["init", "--template", "node"], { cwd: folder.path, env });
  expect(await init()).toMatchObject({ code: 1, err: expect.stringContaining("npm pack failed") });
  await rm(folder.file("bin/npm"));
  await symlink(NPM, folder.file("bin/npm"));
  expect(await init()).toMatchObject({ code: 0 });
});

test.each(readdirSync(`${ROOT}/templates`))(
  "%s gets AGENTS.md and the former paths of pages, and keeps secrets out of git",
  async (name) => {
    await using folder = await scratch();
    expect(await eddy(["init", ".", "--template", name], { cwd: folder.path, env: ONLY_BUN })).toMatchObject({
      code: 0,
    });
    const agents = await Bun.file(folder.file("AGENTS.md")).text();
    expect(agents).toBe(agentsFile(`${ROOT}/docs`));
    expect(await readdir(folder.path)).toEqual(expect.arrayContaining(["worker.ts", "README.md"]));
    const packed =
      name === "deno"
        ? readdirSync(folder.file("vendor/eddy"), { recursive: true }).map((path) => `package/${path}`)
        : (await $`tar tf eddy-*.tgz`.cwd(folder.path).text()).split("\n");
    const linked = [...agents.matchAll(/\]\((?!https:)([^)#]*)/g)].map(([, path]) => path);
    expect(linked.filter((path) => !packed.includes(path.replace("node_modules/eddy/", "package/")))).toEqual(
      [],
    );

    const secrets = [".env", ".env.local", ".env.production", ".dev.vars", ".dev.vars.staging"];
    const shared = [".env.example", ".dev.vars.example", "AGENTS.md"];
    const ignored = await $`git init -q && git check-ignore ${secrets} ${shared}`.cwd(folder.path).text();
    expect(ignored.trim().split("\n")).toEqual(secrets);
  },
);

test.each(["AGENTS.md", ".gitignore"])("a folder with its own %s is left as it is", async (name) => {
  await using folder = await scratch();
  await Bun.write(folder.file(name), "Mine");
  const refused = await eddy(["init", ".", "--template", "node"], { cwd: folder.path });
  expect(refused).toMatchObject({ code: 2, err: expect.stringContaining("is not empty") });
  expect([await readdir(folder.path), await Bun.file(folder.file(name)).text()]).toEqual([[name], "Mine"]);
});
