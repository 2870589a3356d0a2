/** Tests the worker in the current folder, which defines the queues and their schemas. */
import { describe, expect, test } from "bun:test";
import { join, resolve } from "node:path";
import { scratch } from "./process.ts";
import { eddy } from "./warm_process.ts";

const ROOT = resolve(import.meta.dir, "../../..");
const WORKER = `export { jobs } from "${join(ROOT, "examples/worker.ts")}";`;
const GOOD = '{"to":"ada@example.com","subject":"hi"}';

/** The commands about a queue, with the arguments after its name. */
const CALLS: [string, ...string[]][] = [
  ["enqueue", GOOD],
  ["pause"],
  ["resume"],
  ["clear", "--state", "dead"],
  ["redrive"],
  ["dead"],
  ["peek"],
  ["stats"],
];

async function folderWith(file: string, source: string) {
  const folder = await scratch();
  await Bun.write(folder.file(file), source);
  return {
    run: (...args: string[]) => eddy(args, { cwd: folder.path }),
    input: (input: string, ...args: string[]) => eddy(args, { cwd: folder.path, input }),
    [Symbol.asyncDispose]: () => folder[Symbol.asyncDispose](),
  };
}

describe.each(["worker.ts", "worker.js"])("./%s", (file) => {
  test("defines the queues, so a misspelt name is refused unless --any-queue is given", async () => {
    await using folder = await folderWith(file, WORKER);
    // The broker's file exists, so only the name is wrong.
    expect((await folder.run("enqueue", "emails", GOOD)).code).toBe(0);
    for (const [command, ...more] of CALLS) {
      const refused = await folder.run(command, "emial", ...more);
      expect([refused.code, refused.out]).toEqual([2, ""]);
      expect(refused.err).toMatch(
        new RegExp(
          `^${file} has no queue "emial" \\(pass --any-queue to ignore this file\\)\\. Did you mean "emails"\\?\nSee `,
        ),
      );
      const known = await folder.run(command, "emails", ...more);
      expect([command, known.code, known.err]).toEqual([command, 0, ""]);
      const any = await folder.run(command, "emial", ...more, "--any-queue");
      expect([command, any.code, any.err]).toEqual([command, 0, ""]);
    }
  });
});

test("may be named worker.mts or worker.mjs, as in a project with CommonJS modules", async () => {
  for (const file of ["worker.mts", "worker.mjs"]) {
    await using folder = await folderWith(file, WORKER);
    expect((await folder.run("enqueue", "emial", GOOD)).err).toStartWith(`${file} has no queue "emial" `);
    expect((await folder.run("drain")).err).toBe("");
  }
});

test("checks bodies when they are enqueued, unless --any-queue is given", async () => {
  await using folder = await folderWith("worker.ts", WORKER);
  const bad = '{"to":"hush"}';
  const argument = await folder.run("enqueue", "emails", bad);
  expect([argument.code, argument.out]).toEqual([1, "emails: 0 accepted, 1 rejected\n"]);
  expect(argument.err).toStartWith("body 1: The body does not fit the queue's schema at: ");
  const line = await folder.input(bad, "enqueue", "emails");
  expect([line.code, line.out]).toEqual([1, "emails: 0 accepted, 1 rejected\n"]);
  expect((await folder.run("enqueue", "emails", bad, "--any-queue")).code).toBe(0);
});

test("defines the codec, so --codec needs --any-queue", async () => {
  await using folder = await folderWith("worker.ts", WORKER);
  const refused = await folder.run("enqueue", "emails", GOOD, "--codec", "text");
  expect([refused.code, refused.out]).toEqual([2, ""]);
  expect(refused.err).toContain("the queue in worker.ts has a codec. Remove the flag, or pass --any-queue");
  expect((await folder.run("enqueue", "notes", "plain", "--codec", "text", "--any-queue")).code).toBe(0);
});

test("that cannot be loaded causes exit code 1 with a hint, and --worker can name another", async () => {
  for (const [source, text] of [
    ["throw new Error('boom');", "Error: boom"],
    [
      "export default { fetch() {} };",
      "it exports no jobs. Write `export const jobs = createJobs({ queues })`",
    ],
  ] as const) {
    await using folder = await folderWith("worker.ts", source);
    for (const [command, ...more] of CALLS) {
      const { code, out, err } = await folder.run(command, "emails", ...more);
      expect([command, code, out]).toEqual([command, 1, ""]);
      expect(err).toStartWith(`Could not load worker.ts: ${text}. To ignore this file, pass --any-queue\n`);
    }
    expect((await folder.run("enqueue", "emails", GOOD, "--any-queue")).code).toBe(0);
    const other = ["--worker", join(ROOT, "examples/worker.ts")];
    expect((await folder.run("enqueue", "emails", GOOD, ...other)).code).toBe(0);
    const both = await folder.run("enqueue", "emails", GOOD, ...other, "--any-queue");
    expect([both.code, both.err]).toEqual([
      2,
      expect.stringContaining("Use either --any-queue or --worker, not both"),
    ]);
  }
});
