/** Without --template, `eddy init` chooses a runtime that the new project can use. */
import { expect, test } from "bun:test";
import { mkdir, readdir, rm, symlink, writeFile } from "node:fs/promises";
import { delimiter, dirname } from "node:path";
import { NODE } from "../../hosts/node/process.ts";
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
    err: expect.stringMatching(
      /^Missing --template: this machine has no Bun, Deno, or Node 22\.18 or later\n/,
    ),
  });
});

test("a folder with only npm's files, as after `npm install node`, is taken with its packages", async () => {
  await using folder = await scratch();
  await mkdir(folder.file("node_modules"));
  await Bun.write(folder.file("package-lock.json"), "{}");
  await Bun.write(
    folder.file("package.json"),
    '{ "name": "mine", "scripts": { "test": "exit 1", "lint": "x" }, "dependencies": { "node": "^24.0.0" } }',
  );
  const init = () => eddy(["init", ".", "--template", "node"], { cwd: folder.path });
  expect(await init()).toMatchObject({ code: 0, out: expect.stringContaining("\n  npm install && npm run") });
  expect(await readdir(folder.path)).toContain("worker.ts");
  expect(await Bun.file(folder.file("package.json")).json()).toMatchObject({
    type: "module",
    scripts: { test: "node --test", lint: "x", hello: expect.any(String) },
    dependencies: { node: "^24.0.0", eddy: expect.any(String) },
  });
  expect(await init()).toMatchObject({ code: 2, err: expect.stringContaining("is not empty") });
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
