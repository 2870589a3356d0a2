/** Jobs and runs inside an app's process: its tenants, its rejections and its crashes. */
import { expect, test } from "bun:test";
import { type SpawnSyncReturns, spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { sized } from "../../support/sized.ts";
import { Workerd } from "../../support/workerd.ts";
import { scratch } from "../../surfaces/cli/process.ts";
import type { Seen } from "./tenants.ts";

const RUNTIMES = ["bun", "deno run -A", "node"];
const CLEAN: Seen = { ended: 1_000, wrong: [] };

function run(runtime: string, file: string, ...args: unknown[]): SpawnSyncReturns<string> {
  const [program, ...flags] = runtime.split(" ");
  const path = join(import.meta.dir, "../../../node_modules/.bin", program as string);
  return spawnSync(path, [...flags, resolve(import.meta.dir, file), ...args.map(String)], {
    encoding: "utf8",
  });
}

function printed({ stdout, stderr }: SpawnSyncReturns<string>): unknown {
  expect(stderr).toBe("");
  return JSON.parse(stdout);
}

const MODES = ["start", "drain", "testJobs"];

// The flag gives Node the AsyncLocalStorage of version 22. `versions.test.ts` drains on Node and Deno too.
for (const runtime of [...RUNTIMES, "node --no-async-context-frame"])
  test.each(runtime === "bun" ? MODES : sized(["start"], MODES))(
    `no job sees another tenant: ${runtime}, %s`,
    (mode) => {
      expect(printed(run(runtime, "tenants_main.ts", mode))).toEqual(CLEAN);
    },
  );

// Unlike a module, a bundle's part is evaluated in the context of its first import.
test("no job sees another tenant: bun, bundled", async () => {
  await using folder = await scratch();
  await Bun.build({
    entrypoints: [join(import.meta.dir, "tenants_main.ts")],
    target: "bun",
    outdir: folder.path,
  });
  expect(printed(run("bun", folder.file("tenants_main.js"), "drain"))).toEqual(CLEAN);
});

const IN_WORKERD = [
  ["drains", "nodejs_compat"],
  ["objects", "nodejs_als"],
  ["objects", "nodejs_compat"],
  ["drains", "nodejs_als"],
] as const;

test.each(IN_WORKERD.slice(0, sized(2, 4)))(
  "no job sees another tenant: workerd, %s, %s",
  async (mode, flag) => {
    const objects = mode === "objects" ? { EDDY_QUEUE: "QueueObject" } : {};
    const workerd = await Workerd.start({
      entry: join(import.meta.dir, "tenants_worker.ts"),
      objects,
      flags: [flag],
    });
    try {
      await Promise.all(Array.from({ length: 1_000 }, (_, index) => workerd.json(`/${index}`)));
      while ((await workerd.json<Seen>("/-1")).ended < 1_000) await Bun.sleep(50);
      expect(await workerd.json<Seen>("/-1")).toEqual(CLEAN);
    } finally {
      await workerd.stop();
    }
  },
);

for (const runtime of RUNTIMES) {
  test.each([
    ["start", "listens"],
    ["drain", "has no listener"],
  ])(`a helper's rejection stays in its run: ${runtime}, %s, the app %s`, (mode, app) => {
    expect(printed(run(runtime, "rejections_main.ts", mode, app))).toEqual({
      failed: 6,
      ended: 3,
      unheard: 0,
      foreign: 0,
    });
  });

  test(`the app's own rejection ends the process: ${runtime}`, () => {
    const { status, stderr } = run(runtime, "rejections_main.ts", "start", "crashes");
    expect(stderr).toContain("The app's own");
    expect(status).toBe(1);
  });
}

test.each([
  ["start", 1, 0],
  ["start", 2, 0],
  ["drain", 2, 20],
  ["start", 3, 20],
  ["drain", 3, 0],
  ["start", 16, 0],
])("a run kills its worker: %s, %d attempts, a backoff of %d ms", (mode, maxAttempts, backoffMs) => {
  const folder = mkdtempSync(join(tmpdir(), "eddy-kills-"));
  try {
    const start = (hours: number): SpawnSyncReturns<string> =>
      run("bun", "kills_main.ts", folder, mode, maxAttempts, backoffMs, hours);
    for (let kills = 0; kills < maxAttempts; kills++)
      expect(start(kills)).toMatchObject({ stderr: "", signal: "SIGKILL" });
    const { stdout, status } = start(maxAttempts);
    const starts = readFileSync(join(folder, "starts"), "utf8").split("\n");
    expect(status).toBe(0);
    if (maxAttempts === 1) expect(starts).toEqual([...new Set(starts)]);
    else expect(stdout).toBe("done,failed,done,done\n");
  } finally {
    rmSync(folder, { recursive: true });
  }
});
