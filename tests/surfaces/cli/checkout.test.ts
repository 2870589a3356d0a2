/**
 * Tests the differences between Eddy's own checkout, with its scripts and its example, and a user's project.
 */
import { describe, expect, test } from "bun:test";
import { mkdir, symlink } from "node:fs/promises";
import { join, resolve } from "node:path";
import { eddy, RunningCommand, scratch, startEddy } from "./process.ts";

const ROOT = resolve(import.meta.dir, "../../..");
const EMAIL = '{"to":"ada@example.com","subject":"x"}';

describe("without a file and without ./worker.ts", () => {
  test("in a user's project the example does not run, so it cannot take real jobs", async () => {
    await using folder = await scratch();
    const broker = ["--broker", "sqlite:q.sqlite"];
    expect((await eddy(["enqueue", "emails", EMAIL, ...broker], { cwd: folder.path })).code).toBe(0);
    for (const command of ["drain", "worker"]) {
      expect(await eddy([command, ...broker], { cwd: folder.path })).toEqual({
        code: 2,
        out: "",
        err: `No worker found: create ./worker.ts, or pass FILE\nSee \`bun --bun eddy ${command} --help\`.\n`,
      });
    }
    const { out } = await eddy(["stats", "--json", ...broker], { cwd: folder.path });
    expect(JSON.parse(out)).toMatchObject([{ queue: "emails", ready: 1, held: 0 }]);
  });

  test("in the checkout the example runs, and worker and drain say so", async () => {
    await using folder = await scratch();
    const broker = ["--broker", `sqlite:${folder.file("q.sqlite")}`];
    expect((await eddy(["enqueue", "emails", EMAIL, ...broker], { cwd: ROOT })).code).toBe(0);
    const stats = await eddy(["stats", "--json", ...broker], { cwd: ROOT });
    expect(JSON.parse(stats.out)).toMatchObject([{ queue: "emails", ready: 1 }]);
    const drain = await eddy(["drain", "--json", ...broker], { cwd: ROOT });
    expect(JSON.parse(drain.out)).toMatchObject({ jobs: 1, acked: 1 });
    expect(JSON.parse(drain.err.split("\n")[0]!)).toMatchObject({
      message: "There is no ./worker.ts, so the example runs",
      worker: "examples/worker.ts",
    });

    await using worker = startEddy(["worker", "--broker", "memory:"], { cwd: ROOT });
    await worker.outputs(/so the example starts worker=examples\/worker\.ts broker=memory: queues=emails/);
    await worker.outputs(/Ready/);
    worker.signal("SIGTERM");
    expect((await worker.exited()).code).toBe(0);
  });
});

describe("commands in help texts and hints exist", () => {
  test("in a project", async () => {
    await using folder = await scratch();
    // Like npm when it installs a folder: a link to the checkout, and a link to its program.
    const bin = folder.file("node_modules/.bin");
    await mkdir(bin, { recursive: true });
    await symlink(ROOT, folder.file("node_modules/eddy"));
    await symlink("../eddy/runtimes/bun/main.ts", join(bin, "eddy"));
    const run = async (...args: string[]) => {
      const line = [process.execPath, join(bin, "eddy"), ...args];
      await using command = new RunningCommand(line, { cwd: folder.path });
      return await command.ended();
    };
    const list = await run("--help");
    expect(list.out).toContain("\nUsage: bun --bun eddy COMMAND [flags]\n");
    expect(list.out).not.toMatch(/\b(?:bun|npm) run\b/);
    for (const command of ["enqueue", "redrive"]) {
      expect((await run(command, "--help")).out).toContain(`\nUsage: bun --bun eddy ${command} QUEUE `);
      expect((await run(command)).err).toEndWith(`\nSee \`bun --bun eddy ${command} --help\`.\n`);
    }
  });

  test("in the checkout, also through a link to it", async () => {
    await using folder = await scratch();
    await symlink(ROOT, folder.file("link"));
    for (const cwd of [ROOT, folder.file("link")]) {
      const list = await eddy(["--help"], { cwd });
      expect(list.out).toContain("\nUsage: npm run eddy -- COMMAND [flags]\nFor init, serve, worker, ");
      expect(list.out).toContain(" also: npm run COMMAND -- [flags]\n");
      expect((await eddy(["enqueue"], { cwd })).err).toEndWith("\nSee `npm run enqueue -- --help`.\n");
      expect((await eddy(["redrive"], { cwd })).err).toEndWith("\nSee `npm run eddy -- redrive --help`.\n");
    }
  });

  test("as npm scripts", async () => {
    const run = async (...args: string[]) => {
      await using command = new RunningCommand(["npm", "run", "-s", ...args], { cwd: ROOT });
      return await command.ended();
    };
    const { err } = await run("drain", "--", "--max-time");
    const [, hint] = /^See `npm run (.+)`\.$/m.exec(err) ?? [];
    expect(hint).toBe("drain -- --help");
    const help = await run(...hint!.split(" "));
    expect([help.code, help.out]).toEqual([
      0,
      expect.stringContaining("\nUsage: npm run drain -- [FILE] [flags]\n"),
    ]);
  });

  test("as Deno tasks in the checkout, and as the program elsewhere", async () => {
    await using folder = await scratch();
    const main = join(ROOT, "runtimes/deno/main.ts");
    for (const [cwd, words] of [
      [ROOT, "deno task enqueue"],
      [folder.path, `deno run ${main} enqueue`],
    ] as const) {
      const deno = join(ROOT, "node_modules/.bin/deno");
      const call = [deno, "run", "--no-check", "--no-prompt", `--allow-read=${ROOT},.`, "--allow-env", main];
      await using command = new RunningCommand([...call, "enqueue"], { cwd, env: { NO_COLOR: "1" } });
      expect((await command.ended()).err).toEndWith(`\nSee \`${words} --help\`.\n`);
    }
  });
});
