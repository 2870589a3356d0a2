/** Tests with a real process that SQLite on Deno needs permission only for its file. */
import { expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DENO, denoEnv, ROOT } from "./process.ts";

test("SQLite needs permission only for the database file", async () => {
  const folder = mkdtempSync(join(tmpdir(), "eddy-deno-permission-"));
  const file = join(folder, "jobs.db");
  try {
    const child = Bun.spawn(
      [
        DENO,
        "run",
        "--no-check",
        "--no-prompt",
        `--allow-read=${file}`,
        `--allow-write=${file}`,
        "tests/hosts/deno/programs/enqueue_once.ts",
        file,
      ],
      { cwd: ROOT, env: denoEnv(), stdio: ["ignore", "pipe", "pipe"] },
    );
    const [out, err] = await Promise.all([
      new Response(child.stdout).text(),
      new Response(child.stderr).text(),
    ]);
    expect(err).toBe("");
    expect(JSON.parse(out)).toMatchObject({ ready: 1, delayed: 0, held: 0, dead: 0, paused: false });
  } finally {
    rmSync(folder, { recursive: true });
  }
});
