import { expect, test } from "bun:test";
import { resolve } from "node:path";
import { eddy, RunningCommand, scratch } from "./process.ts";

const ROOT = resolve(import.meta.dir, "../../..");

const program = (version: string) => `
  import { defineWorker, queue, startWorker } from "${ROOT}/src/mod.ts";
  import { bunPlatform, openBroker } from "${ROOT}/runtimes/bun/mod.ts";
  const broker = await openBroker({ kind: "sqlite", file: "eddy.sqlite" }, bunPlatform());
  for (const name of ["q", "other"]) {
    const queues = [queue(name).handle(() => console.log("ran ${version}"))];
    const worker = await startWorker(defineWorker({ queues }), { broker, platform: bunPlatform() });
    worker.done.then(() => console.log("stopped ${version}"));
  }
  console.log("started ${version}");`;

test("a reload by bun --hot stops the workers of the old code, and no others", async () => {
  await using folder = await scratch({ "main.ts": program("old") });
  await using hot = new RunningCommand([process.execPath, "--hot", "main.ts"], { cwd: folder.path });
  await hot.outputs(/started old/);
  expect(hot.out).not.toContain("stopped");
  await Bun.write(folder.file("main.ts"), program("new"));
  await hot.outputs(/started new/);
  await hot.outputs(/stopped old.*stopped old/s);
  await eddy(["enqueue", "q"], { cwd: folder.path, input: "1\n".repeat(20) });
  await hot.outputs(/(ran \w+\n(?:st.*\n)*){20}/);
  expect<unknown>(hot.out.match(/ran \w+/g)).toEqual(Array(20).fill("ran new"));
});
