// needs: linux
/** Tests standard streams that fail or hang, and the messages for unexpected errors. */
import { describe, expect, test } from "bun:test";
import { closeSync, existsSync, openSync } from "node:fs";
import { join, resolve } from "node:path";
import { DENO } from "../../hosts/deno/process.ts";
import { NODE } from "../../hosts/node/process.ts";
import { eddy, IMPORT_EDDY, RunningCommand, scratch, startEddy } from "./process.ts";

const ROOT = resolve(import.meta.dir, "../../..");
const MAIN = join(ROOT, "runtimes/bun/main.ts");
const EDDY = `'${process.execPath}' '${MAIN}'`;

/** Runs a shell command until it ends. */
async function shell(line: string, cwd: string) {
  await using run = new RunningCommand(["sh", "-c", line], { cwd });
  return await run.ended();
}

test("a stop signal ends a worker whose output nobody reads", async () => {
  await using folder = await scratch();
  const done = folder.file("done");
  await Bun.write(
    folder.file("worker.ts"),
    `${IMPORT_EDDY}
     export const jobs = createJobs({ queues: [queue("q").handle(async (job) => {
       for (let n = 0; n < 1_000; n += 1) job.log.info("x".repeat(1_000));
       await Bun.write(${JSON.stringify(done)}, "");
     })] });`,
  );
  await eddy(["enqueue", "q", "1"], { cwd: folder.path });
  const pipe = folder.file("pipe");
  expect((await shell(`mkfifo ${pipe}`, folder.path)).code).toBe(0);
  // Opened for reading too, because opening would block otherwise. Nobody reads it, so it holds about 64 KiB.
  const unread = openSync(pipe, "r+");
  const worker = Bun.spawn([process.execPath, MAIN, "worker"], {
    cwd: folder.path,
    stdin: "ignore",
    stdout: unread,
    stderr: "ignore",
  });
  try {
    const deadline = performance.now() + 90_000;
    while (!existsSync(done) && performance.now() < deadline) await Bun.sleep(20);
    expect(existsSync(done)).toBe(true);
    worker.kill("SIGTERM");
    const late = setTimeout(() => worker.kill("SIGKILL"), 10_000);
    await worker.exited;
    clearTimeout(late);
    expect([worker.exitCode, worker.signalCode]).toEqual([0, null]);
  } finally {
    worker.kill("SIGKILL");
    closeSync(unread);
  }
});

describe("if output cannot be written, the command exits with 1 and a message", () => {
  test.each(["stats q", "peek q", "enqueue q 2", "--help"])("%s", async (call) => {
    await using folder = await scratch();
    await eddy(["enqueue", "q", "1"], { cwd: folder.path });
    const { code, out, err } = await shell(`${EDDY} ${call} > /dev/full`, folder.path);
    expect([code, out, err]).toEqual([1, "", "Could not write all output: ENOSPC\n"]);
  });

  test("invalid usage keeps its exit code", async () => {
    await using folder = await scratch();
    expect((await shell(`${EDDY} hush 2> /dev/full`, folder.path)).code).toBe(2);
  });

  test("also long before the end", async () => {
    await using folder = await scratch();
    const line = `${EDDY} enqueue q 2> /dev/full`;
    await using run = new RunningCommand(["sh", "-c", line], { cwd: folder.path });
    run.write("hush\n");
    // Enqueued after the first error was reported.
    run.write("2\n");
    const deadline = performance.now() + 90_000;
    for (let ready = 0; ready < 1;) {
      const { code, out } = await eddy(["stats", "q", "--json"], { cwd: folder.path });
      ready = code === 0 ? JSON.parse(out)[0].ready : 0;
      if (performance.now() > deadline) throw new Error("The line was not taken in while the input is open");
    }
    const out = expect.stringMatching(/^q: 1 accepted, 1 rejected \(id \S+\)\n$/);
    expect(await run.ended()).toEqual({ code: 1, out, err: "" });
  });

  test("also on Deno, where writing to files throws", async () => {
    await using folder = await scratch();
    const line = `'${DENO}' run -A --no-lock --config '${ROOT}/deno.json' '${ROOT}/runtimes/deno/main.ts' --help`;
    const { code, err } = await shell(`NO_COLOR=1 ${line} > /dev/full`, folder.path);
    expect([code, err]).toEqual([1, "Could not write all output: ENOSPC\n"]);
  });
});

test("if input cannot be read, the command exits with 1, a message and the totals", async () => {
  await using folder = await scratch();
  expect(await shell(`${EDDY} enqueue q < .`, folder.path)).toEqual({
    code: 1,
    out: "q: 0 accepted, 0 rejected\n",
    err: "Could not read standard input: EISDIR. Pass a file or a pipe\n",
  });
});

test.each([
  ["SIGINT", 130],
  ["SIGTERM", 143],
] as const)(
  "%s before the end of the input: read lines are reported, and half a line is no job",
  async (signal, code) => {
    await using folder = await scratch();
    await using run = startEddy(["enqueue", "q"], { cwd: folder.path });
    run.write("1\n2\n\n34");
    const deadline = performance.now() + 90_000;
    for (let ready = 0; ready < 2 && performance.now() < deadline;) {
      const { code, out } = await eddy(["stats", "q", "--json"], { cwd: folder.path });
      ready = code === 0 ? JSON.parse(out)[0].ready : 0;
    }
    run.signal(signal);
    expect(await run.exited()).toEqual({
      code,
      out: "q: 2 accepted, 0 rejected\n",
      err: `Stopped: ${signal} came before the end of standard input\nNot sent: line 3 and all later lines\n`,
    });
    expect(JSON.parse((await eddy(["stats", "q", "--json"], { cwd: folder.path })).out)[0].ready).toBe(2);
  },
);

describe("an unexpected error is shown with", () => {
  async function failing(thrown: string) {
    await using folder = await scratch();
    // A definition that throws when it is used, like a bug in the program.
    await Bun.write(
      folder.file("worker.ts"),
      `import { readFileSync } from "node:fs";
       class Odd extends Error {}
       const definition = { get queues() { ${thrown} } };
       export const jobs = { kind: "eddy-jobs", worker: () => definition, brokerOption() {}, partitionsOption() {} };`,
    );
    const { code, err } = await eddy(["stats", "--broker", "memory:"], { cwd: folder.path });
    expect(code).toBe(1);
    expect(err).not.toContain("hush");
    return err;
  }

  test("its class and stack, but not its text", async () => {
    for (const [made, name] of [
      ["new Odd('hush\\n    at hush:1:1')", "Odd"],
      ["new TypeError('hush')", "TypeError"],
      // V8's text, which was once mistaken for one of Eddy's errors.
      ["new TypeError('Cannot read properties of undefined; hush')", "TypeError"],
      ["Object.assign(new Error('hush'), { name: 'Named' })", "Named"],
      ["Object.assign(new Error('hush'), { code: 'hush', path: 'hush' })", "Error"],
    ]) {
      expect(await failing(`throw ${made};`)).toMatch(
        new RegExp(
          `^Failed: ${name} in Eddy or in the worker's code\n {4}at /.+worker\\.ts:3:\\d+\n {4}at /.+queues\\.ts:\\d+:\\d+\n`,
        ),
      );
    }
  });

  test("its text if it is one of Eddy's errors", async () => {
    const message = "new RangeError('It is odd. Do it otherwise')";
    expect(await failing(`throw Object.assign(${message}, { code: 'invalid-option' });`)).toBe(
      "It is odd. Do it otherwise\n",
    );
  });

  test("its code, call and path if it comes from the system", async () => {
    expect(await failing("readFileSync('/no/such/file');")).toMatch(
      /^Failed: ENOENT: open \/no\/such\/file\n {4}at .+:\d+:\d+\n/,
    );
    expect(await failing("readFileSync('/');")).toMatch(/^Failed: EISDIR: read\b.*\n {4}at .+:\d+:\d+\n/);
  });
});

test("two commands on Node can share a socket as their output", async () => {
  await using folder = await scratch();
  // Bun gives its children a socket.
  const node = `'${NODE}' '${join(ROOT, "runtimes/node/main.ts")}'`;
  const { code, out } = await shell(`${node} enqueue q 1 && ${node} stats q`, folder.path);
  expect(code).toBe(0);
  expect(out).toMatch(/1 accepted.*\n.*\bready\b/i);
});
