/**
 * Tests a worker whose code ends the process: nothing is settled, so this must not look like a success. Also
 * tests errors outside of any job, which must not affect jobs.
 */
import { describe, expect, test } from "bun:test";
import { join, resolve } from "node:path";
import { DENO } from "../../hosts/deno/process.ts";
import { IMPORT_EDDY, RunningCommand, scratch } from "./process.ts";
import { eddy } from "./warm_process.ts";

const ROOT = resolve(import.meta.dir, "../../..");
const LINE =
  /^The worker's code ended the process\. Its jobs run again when their leases expire\. Throw an error instead of calling exit\(\)$/gm;

/** How to start commands on each runtime. */
const RUNTIMES: Readonly<Record<string, readonly string[]>> = {
  Bun: [process.execPath, join(ROOT, "runtimes/bun/main.ts")],
  Deno: [
    ...[DENO, "run", "-A", "--no-check", "--no-lock", "--config", join(ROOT, "deno.json")],
    join(ROOT, "runtimes/deno/main.ts"),
  ],
};

function moduleOf(handler: string, top = ""): string {
  return `${IMPORT_EDDY}
    ${top}
    export const jobs = createJobs({ queues: [queue("q").handle(async (job) => { ${handler} })] });`;
}

async function ended(start: readonly string[], command: string, module: string, log: readonly string[] = []) {
  await using folder = await scratch();
  const cwd = folder.path;
  await eddy(["enqueue", "q", "1", "2"], { cwd });
  await Bun.write(folder.file("worker.ts"), module);
  await using run = new RunningCommand([...start, command, ...log], { cwd, env: { NO_COLOR: "1" } });
  return await run.ended();
}

describe.each(Object.entries(RUNTIMES))("on %s", (runtime, start) => {
  test.each([
    ["drain", "process.exit(0)"],
    ["drain", "process.exit(3)"],
    ["drain", "process.exit()"],
    ["worker", "process.exit(0)"],
    ...(runtime === "Deno" ? [["drain", "Deno.exit(0)"]] : []),
  ] as [string, string][])("%s whose handler calls %s exits with 1 and a message", async (command, call) => {
    const { code, out, err } = await ended(start, command, moduleOf(`${call};`));
    expect(code).toBe(1);
    expect(err.match(LINE)).toHaveLength(1);
    expect(out).not.toContain("Ran ");
  });

  test("also if a module ends the process while it is loaded", async () => {
    const { code, out, err } = await ended(start, "stats", moduleOf("", "process.exit(0);"));
    expect([code, out]).toEqual([1, ""]);
    expect(err.match(LINE)).toHaveLength(1);
  });

  test("the command's own end prints no message", async () => {
    const { code, err } = await ended(start, "drain", moduleOf(""));
    expect([code, err]).toEqual([0, expect.not.stringMatching(LINE)]);
  });

  test.each(
    Object.entries({
      // Deno itself ends the process here, without calling a listener.
      ...(runtime === "Deno"
        ? {}
        : { "cannot be looked at": "new Proxy({}, { getPrototypeOf() { throw 1; }, get() { throw 2; } })" }),
      "has no stack that can be read":
        "Object.defineProperty(new Error('hm'), 'stack', { get() { throw 1; } })",
      "has a stack that is no text": "Object.assign(new Error('hm'), { stack: { toString() { throw 1; } } })",
      "has no message that can be read":
        "Object.defineProperty(new Error('hm'), 'message', { get() { throw 1; } })",
      "has a message that is no text": "Object.assign(new Error('hm'), { message: Symbol('hm') })",
      "has a name that is no text": "Object.assign(new Error('hm'), { name: { toString() { throw 1; } } })",
      "has a message of a million characters": "new Error('hm'.repeat(500_000))",
      "is nothing": "undefined",
    }),
  )("what is thrown outside of any job and %s ends no job either", async (_, fault) => {
    const wait = "await new Promise((resolve) => setTimeout(resolve));";
    const module = moduleOf(`setTimeout(() => { throw ${fault}; }); ${wait}`);
    const { code, out, err } = await ended(start, "drain", module, ["--json"]);
    expect([code, out]).toEqual([0, expect.stringContaining('"acked":2')]);
    expect(err.match(/"error":"The worker's code failed|"message":"The worker's code failed/g)).toHaveLength(
      2,
    );
    expect(err.length).toBeLessThan(4_000);
  });

  test.each([
    ["a timer", "setTimeout(() => { throw new RangeError('stray'); });"],
    ["a promise that nobody awaits", "Promise.reject(new RangeError('stray'));"],
  ])("an error from %s is logged, and the jobs continue", async (_, fault) => {
    // A timer set later fires later.
    const wait = "await new Promise((resolve) => setTimeout(resolve));";
    const { code, out, err } = await ended(start, "drain", moduleOf(`${fault} ${wait}`), ["--json"]);
    expect(code).toBe(0);
    expect(JSON.parse(out)).toMatchObject({ jobs: 2, acked: 2 });
    const logged = err
      .trimEnd()
      .split("\n")
      .map((line) => JSON.parse(line));
    expect(logged.filter(({ level }) => level === "error")).toEqual(
      Array.from({ length: 2 }, () =>
        expect.objectContaining({
          message: "The worker's code failed outside of any job. Await every promise in a handler",
          error: "RangeError: stray",
          at: expect.stringMatching(/worker\.ts:3:\d+$/),
        }),
      ),
    );
  });
});
