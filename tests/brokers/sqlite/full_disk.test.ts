// needs: linux
/** Tests SQLite on a file system that has no byte left. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { RunningCommand, scratch } from "../../surfaces/cli/process.ts";

const CHILD = join(import.meta.dir, "../../support/sqlite_full_disk.ts");

/** Runs a scenario on a small file system that only its process sees. */
async function onFullDisk(scenario: string): Promise<Record<string, unknown>> {
  await using folder = await scratch();
  const mounted = ["unshare", "-rm", "sh", "-c", 'mount -t tmpfs -o size=32m tmpfs "$0" && exec "$@"'];
  const command = [...mounted, folder.path, process.execPath, CHILD, scenario, folder.path];
  await using child = new RunningCommand(command, {});
  const { code, out, err } = await child.ended();
  if (code !== 0) throw new Error(`The run on a tmpfs failed. It needs a working \`unshare -rm\`.\n${err}`);
  return JSON.parse(out);
}

test("on a disk that is full of jobs, all accepted jobs run, and then there is space for new ones", async () => {
  const { refusal, ...said } = await onFullDisk("fullByEnqueues");
  expect(said).toEqual({ freeBytes: 0, lost: 0, again: 500 });
  expect(refusal).toContain("the disk is full");
});

test("on a disk that other programs filled while no worker ran, the jobs still run", async () => {
  expect(await onFullDisk("fullWhileClosed")).toEqual({ freeBytes: 0, lost: 0 });
});

test("on a full disk the queue can be cleared, and then accepts jobs again", async () => {
  expect(await onFullDisk("cleared")).toEqual({ freeBytes: 0, lost: 0, again: 500 });
});

test.each(["kept", "followed"])("on a full disk all accepted jobs run, also if they are %s", async (how) => {
  expect(await onFullDisk(how)).toEqual({ freeBytes: 0, lost: 0 });
});

test("a dashboard names the full disk, also without a worker beside it", async () => {
  expect(await onFullDisk("diagnosed")).toEqual({ before: [], after: ["full"] });
});
