/** Workers that only some runtimes can load: the message says what to change. */
import { expect, test } from "bun:test";
import { RunningCommand, START, scratch } from "./process.ts";

async function load(runtime: keyof typeof START, source: string, files: Record<string, string> = {}) {
  await using folder = await scratch();
  await Bun.write(folder.file("mail.ts"), "export const send = () => {};");
  await Bun.write(folder.file("lib/index.ts"), "export const send = () => {};");
  await Bun.write(folder.file("worker.ts"), source);
  for (const [name, text] of Object.entries(files)) await Bun.write(folder.file(name), text);
  await using command = new RunningCommand([...START[runtime], "drain", "--broker", "memory:"], {
    cwd: folder.path,
    env: { NO_COLOR: "1" },
  });
  const { code, err } = await command.ended();
  expect(code).toBe(1);
  return err.replaceAll(folder.path, "");
}

test("an import without the file's extension is named on Deno", async () => {
  for (const [written, name, file] of [
    ["./mail", "mail", "mail.ts"],
    ["./mail.js", "mail.js", "mail.ts"],
    ["./lib", "lib", "lib/index.ts"],
  ]) {
    expect(await load("deno", `import { send } from "${written}";\nexport default send;`)).toBe(
      `Could not load worker.ts: an import in worker.ts names "${name}", but the file is "${file}". Write that name in the import\n`,
    );
  }
});

test.each([
  ["node", "ParseError: Unexpected token /worker.ts:2:10"],
  ["deno", "SyntaxError: Unexpected token at file:///worker.ts:2:11"],
] as const)("a syntax error is shown with its place on %s", async (runtime, fault) => {
  const [first] = (await load(runtime, "const a = 1;\nconst b = ;")).split("\n");
  expect(first).toBe(`Could not load worker.ts: ${fault}`);
});

test("on Node, faults in code that has to be compiled name their file", async () => {
  expect(await load("node", 'import "./gone";')).toMatch(
    /^Could not load worker.ts: Cannot find module '.\/gone'.*worker.ts\n/,
  );
  expect(await load("node", 'import "./bad";', { "bad.ts": "\nconst b = ;" })).toMatch(
    /^Could not load .*bad\.ts:2/,
  );
  expect(await load("node", 'enum A { B }\n\nthrow new Error("No key");')).toMatch(/No key\n.*worker\.ts:3/);
});

test("on Node, a stack names a file that uses import.meta.main", async () => {
  const err = await load("node", 'if (!import.meta.main)\n  throw new Error("No key");');
  expect(err).toMatch(/No key\n +at \/worker\.ts:2/);
});

test("on Node, a module that throws runs once", async () => {
  expect(await load("node", 'console.error("ran"); JSON.parse("{");')).toStartWith("ran\nCould not load");
});
