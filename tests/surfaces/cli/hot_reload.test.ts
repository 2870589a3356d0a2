import { expect, test } from "bun:test";
import { eddy, IMPORT_EDDY, RunningCommand, scratch } from "./process.ts";

const program = (version: string) => `
  ${IMPORT_EDDY}
  for (const name of ["q", "other"]) {
    const queues = [queue(name).handle(() => console.log("ran ${version}"))];
    const worker = await createJobs({ queues, log: () => {} }).start();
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
