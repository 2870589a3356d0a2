// needs: history
/** Compiles the programs in `programs/COMMIT` with that release, and with today's source. */
import { expect, test } from "bun:test";
import { cpSync, readdirSync, symlinkSync } from "node:fs";
import { sized } from "../support/sized.ts";
import { scratch } from "../surfaces/cli/process.ts";
import { ROOT, unpack } from "./stored/releases.ts";

const PROGRAMS = "tests/upgrades/programs";
/** The build writes this file, so git does not have it. */
const BUILT = "src/http/dashboard/assets.ts";
/** The programs import entry points by today's paths. Up to 87c04888, these had other paths. */
const MOVED = {
  "src/http/clients/client.ts": "runtimes/client.ts",
  "src/integrations/ai/mod.ts": "ai/mod.ts",
  "src/integrations/telemetry/opentelemetry.ts": "telemetry/opentelemetry.ts",
};

/** Returns the compiler's errors for some programs, with the source in `root`. */
async function errorsOf(root: string, pattern: string, config: string): Promise<[string, number]> {
  const include = [`${root}/${PROGRAMS}/${pattern}`, `${root}/runtimes/cloudflare/*.d.ts`];
  await Bun.write(config, JSON.stringify({ extends: `${root}/tsconfig.json`, include }));
  const { stdout, exitCode } = await Bun.$`${ROOT}/node_modules/.bin/tsc -p ${config}`.nothrow().quiet();
  return [String(stdout), exitCode];
}

test("the programs of all releases compile with today's source", async () => {
  await using folder = await scratch();
  symlinkSync(`${ROOT}/node_modules`, folder.file("node_modules"));
  expect(await errorsOf(ROOT, "**/*", folder.file("programs.json"))).toEqual(["", 0]);
}, 180_000);

// A release does not change, so this only proves that its programs are true to it.
test.each(sized([], readdirSync(`${ROOT}/${PROGRAMS}`)))(
  "the programs of %s compile with that release, and alone with today's source",
  async (commit) => {
    using release = unpack(commit);
    cpSync(`${ROOT}/${PROGRAMS}`, `${release.root}/${PROGRAMS}`, { recursive: true });
    cpSync(`${ROOT}/${BUILT}`, `${release.root}/${BUILT}`);
    for (const [today, before] of Object.entries(MOVED)) {
      const file = Bun.file(`${release.root}/${today}`);
      if (!(await file.exists())) await Bun.write(file, `export * from "${release.root}/${before}";`);
    }
    const config = `${release.root}/programs.json`;
    expect(await errorsOf(release.root, commit, config), "with the release").toEqual(["", 0]);
    expect(await errorsOf(ROOT, commit, config), "with today's source").toEqual(["", 0]);
  },
  180_000,
);
