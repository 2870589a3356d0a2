/** Tests the runner on small projects, since a fault in it would hide all others. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { RunningCommand, scratch } from "../../surfaces/cli/process.ts";
import { describePart } from "./release.ts";

const PASSES = 'test("adds", () => expect(1 + 1).toBe(2));';

/** Names the files, which leaves out the checks. */
function run(files: Record<string, string>, ...flags: string[]) {
  return runWith(files, "tests/", ...flags);
}

async function runWith(files: Record<string, string>, ...flags: string[]) {
  await using folder = await scratch();
  for (const [name, text] of Object.entries(files))
    await Bun.write(folder.file(name.endsWith(".js") ? `tests/${name}` : `tests/${name}.test.ts`), text);
  const command = [process.execPath, join(import.meta.dir, "main.ts"), ...flags];
  await using runner = new RunningCommand(command, { cwd: folder.path });
  return await runner.ended();
}

test("each file is in exactly one tier, and the fast one names what it left out", async () => {
  const files = {
    a: PASSES,
    b: `// needs: nats, linux\n${PASSES}`,
    c_redis: PASSES,
    d_redis: `// needs: nothing\n${PASSES}`,
  };
  const { code, out } = await run(files);
  expect(out).toMatch(/Left out: 2 files.+\n +1 {2}redis\n +1 {2}nats\n +1 {2}linux\n/);
  expect(out).toEndWith("\n2 passed, 0 failed\n");
  expect(code).toBe(0);
  const rest = await run(files, "--rest", "--list");
  expect(rest.out).toBe("tests/b.test.ts nats linux\ntests/c_redis.test.ts redis\n");
});

test("a file is slow by its folder or its first line, and runs all the same when it is named", async () => {
  const files = { "brokers/a": PASSES, "core/b": PASSES, "core/c": `// needs: slow\n${PASSES}` };
  expect((await runWith(files, "--list")).out).toBe("check\nlint\ntests/core/b.test.ts\n");
  expect((await runWith(files, "--all", "--rest", "--list")).out).toBe(
    "check:deno slow\ntests/brokers/a.test.ts slow\ntests/core/c.test.ts slow\n",
  );
  expect((await runWith(files, "brokers/a")).out).toEndWith("\n1 passed, 0 failed\n");
});

test("a part of a release runs alone, and is recorded only if it ran whole", async () => {
  const files = { "explore/a": PASSES, "explore/b": "throw new Error();", "surfaces/c": PASSES };
  const { code, out } = await runWith(files, "--release", "--part", "chaos");
  expect([code, out]).toEqual([1, expect.stringMatching(/^chaos +FAIL at .+: 1 passed, 1 failed/m)]);
  expect(out).toMatch(/^surfaces +not run$/m);
  expect((await runWith(files, "--release", "explore/a")).out).toMatch(/^chaos +not run$/m);
  expect((await runWith(files, "--release", "--part", "caos")).err).toContain('Invalid --part "caos"');
});

test("the part newest is one file, and shows the versions that it has used", async () => {
  const files = {
    "package/installs/newest": `console.log("Using bun 9.0.0"); ${PASSES}`,
    "package/installs/other": PASSES,
  };
  const { out } = await runWith(files, "--release", "--part", "newest");
  expect(out).toMatch(/newest\.test\.ts\n +Using bun 9\.0\.0\n/);
  expect(out).toEndWith("\n1 passed, 0 failed\n");
});

test("the slices of a long file run each case once", async () => {
  const text = `import { isInSlice } from "${join(import.meta.dir, "../sized.ts")}";
    test.each([...Array(19).keys()].filter(isInSlice))("case %d;", (n) => expect(n).toBe(-1));`;
  const { out } = await run({ "explore/mutants/run": text }, "--release");
  expect(new Set(out.match(/case \d+;/g)).size).toBe(19);
  expect(out).toEndWith("\n0 passed, 19 failed\n");
});

test("a part that took over 20 minutes says so", () => {
  expect(describePart([], 20, "abc")).not.toContain("TOO SLOW");
  expect(describePart([], 20.1, "abc")).toContain("TOO SLOW");
});

test("an undeclared server, a file that throws and a file that exits early are failures", async () => {
  const { code, out } = await run({
    exits: "process.exit(0);",
    server: `import { program } from "${join(import.meta.dir, "../programs/program.ts")}";
      ${PASSES} test("starts", () => program("redis-server"));`,
    throws: "throw new Error();",
  });
  expect(out).toContain('uses redis without declaring it. Begin the file with "// needs: redis"');
  expect(out).toContain("\nFAIL tests/server.test.ts: starts");
  expect(out).toEndWith("\n1 passed, 3 failed\n");
  expect(code).toBe(1);
});

test("only a release runs the files that need one, and the long size of the others", async () => {
  const files = {
    a: `import { sized } from "${join(import.meta.dir, "../sized.ts")}";
      test.each(sized([1], [1, 2, 3]))("%d", (n) => expect(n).toBeLessThan(4));`,
    b: `// needs: release\n${PASSES}`,
  };
  expect((await run(files, "--all")).out).toEndWith("\n1 passed, 0 failed\n");
  expect((await run(files, "--release")).out).toEndWith("\n4 passed, 0 failed\n");
});

test("each file is in exactly one shard, and a slow one gets a shard to itself", async () => {
  // The runner knows that this one is slow.
  const files = { a: PASSES, b: PASSES, c: PASSES, "explore/chaos/chaos": PASSES, d: PASSES };
  const lists = ["1/3", "2/3", "3/3"].map(
    async (shard) => (await run(files, "--list", "--shard", shard)).out,
  );
  expect(await Promise.all(lists)).toEqual([
    "tests/explore/chaos/chaos.test.ts slow\n",
    "tests/a.test.ts slow\ntests/c.test.ts slow\n",
    "tests/b.test.ts slow\ntests/d.test.ts slow\n",
  ]);
  expect((await run(files, "--shard", "2/3")).out).toEndWith("\n2 passed, 0 failed\n");
  expect(await run(files, "--shard", "6/6")).toMatchObject({
    code: 0,
    out: expect.stringContaining("\n0 passed, 0 failed"),
  });
});

test.each(["0/2", "3/2", "2", "1/2/3"])("--shard %s is an error", async (shard) => {
  const { code, err } = await run({ a: PASSES }, "--shard", shard);
  expect([code, err]).toEqual([2, expect.stringContaining(`Invalid --shard "${shard}"`)]);
});

test("a misspelled need is an error", async () => {
  const { code, err } = await run({ a: `// needs: reddis\n${PASSES}` });
  expect([code, err]).toEqual([2, expect.stringContaining('Unknown need "reddis" in tests/a.test.ts')]);
});

test.each([
  ["src/a.ts", "core/imports core/spawns package/docs"],
  ["src/types.ts", "package/docs"],
  ["src/new.ts", "package/docs"],
  ["templates/bun/app.json", "core/copies package/docs"],
  ["adapters/nats/b.ts", "brokers/nats/app package/docs"],
  ["tests/core/main.ts", "core/spawns"],
  ["tests/core/imports.test.ts", "core/imports"],
  ["bunfig.toml", "brokers/nats/app core/app core/copies core/imports core/spawns package/docs"],
])("--changed finds the tests that %s can affect, committed or not", async (changed, expected) => {
  await using folder = await scratch();
  const files = {
    "package.json": JSON.stringify({ exports: { "./app": { default: "./dist/src/mod.js" } } }),
    "src/mod.ts": 'import type { T } from "./types.ts";\nexport * from "./a.ts";',
    "src/app.ts": 'await import("../adapters/nats/b.ts");',
    "src/a.ts": "",
    "src/types.ts": "",
    "adapters/nats/b.ts": "",
    "tests/brokers/nats/app.test.ts": 'import "../../../src/app.ts";',
    "tests/core/app.test.ts": 'import "../../src/app.ts";',
    "tests/core/copies.test.ts": 'copy("templates");',
    "tests/core/imports.test.ts": 'import "../../src/mod.ts";',
    "tests/core/main.ts": 'import "eddy/app";',
    "tests/core/spawns.test.ts": 'spawn(join(import.meta.dir, "main.ts"));',
    "tests/package/docs.test.ts": "",
  };
  for (const [name, text] of Object.entries(files)) await Bun.write(folder.file(name), text);
  const git = (...args) => Bun.$`git -c user.name=a -c user.email=a@b.c ${args}`.cwd(folder.path).quiet();
  const commit = () => git("add", ".").then(() => git("commit", "-m", "A"));
  const listed = async () => {
    const main = join(import.meta.dir, "main.ts");
    const list = await Bun.$`${process.execPath} ${main} --changed --list`.cwd(folder.path).text();
    return (list.match(/(?<=^tests\/).*(?=\.test)/gm) ?? []).join(" ");
  };
  await git("init", "-b", "main");
  await commit();
  expect(await listed()).toBe("");
  await git("switch", "-c", "work");
  await Bun.write(folder.file(changed), "\n");
  expect(await listed()).toBe(expected);
  await commit();
  expect(await listed()).toBe(expected);
});

test("a bare `bun test` stops before any test, and names the command", async () => {
  await using bare = new RunningCommand([process.execPath, "test"], {
    cwd: join(import.meta.dir, "../../.."),
  });
  const { code, err } = await bare.ended();
  expect(err).toContain("Run `npm test`");
  expect(err).not.toContain(".test.ts");
  expect(code).toBe(1);
});

test("--coverage adds up what the files reach, and fails with a test", async () => {
  const calls = (name: string) => `import { ${name} } from "../both.js"; test("calls", ${name});`;
  const both = "export function a() {\n  Math.random();\n}\nexport function b() {\n  Math.random();\n}\n";
  const files = { "both.js": both, "core/a": calls("a"), "core/b": calls("b") };
  const { code, err } = await runWith(files, "--coverage");
  expect(err).toMatch(/both\.js +\|[ \d.]+\| +100\.00/);
  expect(code).toBe(0);
  expect(await runWith({ "core/a": "throw 1;" }, "--coverage")).toMatchObject({ code: 1 });
});
