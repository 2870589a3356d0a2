// needs: history
/** Compiles the programs in `programs/COMMIT` with that release, and with today's source. */
import { expect, test } from "bun:test";
import { cpSync, readdirSync } from "node:fs";
import { ROOT, unpack } from "./stored/releases.ts";

const PROGRAMS = "tests/upgrades/programs";

/** Returns the compiler's errors for a folder of programs, with the source in `root`. */
async function errorsOf(root: string, commit: string, config: string): Promise<[string, number]> {
  const include = [`${root}/${PROGRAMS}/${commit}`, `${root}/runtimes/workers/*.d.ts`];
  await Bun.write(config, JSON.stringify({ extends: `${root}/tsconfig.json`, include }));
  const { stdout, exitCode } = await Bun.$`${ROOT}/node_modules/.bin/tsc -p ${config}`.nothrow().quiet();
  return [String(stdout), exitCode];
}

test.each(readdirSync(`${ROOT}/${PROGRAMS}`))(
  "programs that compiled with %s still do",
  async (commit) => {
    using release = unpack(commit);
    cpSync(`${ROOT}/${PROGRAMS}`, `${release.root}/${PROGRAMS}`, { recursive: true });
    const config = `${release.root}/programs.json`;
    expect(await errorsOf(release.root, commit, config), "with the release").toEqual(["", 0]);
    expect(await errorsOf(ROOT, commit, config), "with today's source").toEqual(["", 0]);
  },
  180_000,
);
