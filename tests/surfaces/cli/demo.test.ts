/** Runs `eddy demo` on every runtime, and `eddy demo prefetch`. */
import { expect, test } from "bun:test";
import { join, resolve } from "node:path";
import { eddy, RunningCommand, scratch, startEddy } from "./process.ts";

const ROOT = resolve(import.meta.dir, "../../..");
const RUNTIMES = {
  bun: [process.execPath, join(ROOT, "runtimes/bun/main.ts")],
  // From source, jiti would compile all of Eddy for the demo's worker.
  node: [join(ROOT, "node_modules/.bin/node"), join(ROOT, "dist/runtimes/main.js")],
  deno: [join(ROOT, "node_modules/.bin/deno"), "run", "-A", join(ROOT, "runtimes/deno/main.ts")],
};

function entriesOf(folder: string): string[] {
  return [...new Bun.Glob("**").scanSync({ cwd: folder, onlyFiles: false })];
}

test("shows five scenes with a real worker, passes its checks, and leaves nothing behind", async () => {
  await using folder = await scratch();
  // The demo mostly waits, so all runtimes play it at the same time.
  await Promise.all(
    Object.entries(RUNTIMES).map(async ([runtime, command]) => {
      await using demo = new RunningCommand([...command, "demo"], {
        cwd: folder.path,
        env: { TMPDIR: folder.path },
      });
      // Each scene has its own time limit.
      for (const scene of [2, 3, 4, 5]) await demo.outputs(new RegExp(`^${scene}\\. `, "m"));
      const { code, out, err } = await demo.exited();
      expect([runtime, code, err]).toEqual([runtime, 0, ""]);
      for (const line of [
        "✓ 40 photos are resized",
        "✗ attempt 1: The mail server is busy",
        "✓ attempt 2: sent",
        "✗ attempt 3: There is no such address",
        "✗ The worker is killed",
        "✓ A new worker wrote the others",
        "Batches of 1 1 2 2",
        "All 6 checks passed",
      ]) {
        expect(out).toContain(line);
      }
      expect(out).not.toContain("\x1b");
      expect(out.split("\n").filter((line) => line.length > 80)).toEqual([]);
    }),
  );
  expect(entriesOf(folder.path)).toEqual([]);
});

test("leaves nothing behind when it is stopped, also when a second signal ends it at once", async () => {
  await using folder = await scratch();
  for (const [args, scene] of [
    [["demo"], /^ {3}✓ 40 photos/m],
    [["demo", "prefetch"], /^b\) /m],
  ] as const) {
    await using demo = startEddy(args, { cwd: folder.path, env: { TMPDIR: folder.path } });
    await demo.outputs(scene);
    demo.signal("SIGINT");
    demo.signal("SIGTERM");
    const { code } = await demo.exited();
    expect([130, 143]).toContain(code);
    expect(entriesOf(folder.path)).toEqual([]);
  }
  await using demo = startEddy(["demo"], { cwd: folder.path, env: { TMPDIR: folder.path } });
  await demo.outputs(/^ {3}✗ attempt 1/m);
  demo.signal("SIGINT");
  const { code, err } = await demo.exited();
  expect([code, err]).toEqual([130, "Stopped: SIGINT came before the end of the demo\n"]);
  expect(entriesOf(folder.path)).toEqual([]);
});

test("`demo prefetch` passes with a temporary file and in memory, and leaves nothing behind", async () => {
  await using folder = await scratch();
  for (const args of [[], ["--broker", "memory:"]]) {
    const { code, out, err } = await eddy(["demo", "prefetch", ...args], {
      cwd: folder.path,
      env: { TMPDIR: folder.path },
    });
    expect([code, err]).toEqual([0, ""]);
    expect(out.match(/^ {3}ok: /gm)).toHaveLength(5);
    expect(out).toMatch(/PASS: 5 checks\n$/);
    expect(entriesOf(folder.path)).toEqual([]);
  }
});
