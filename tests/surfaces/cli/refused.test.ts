/** Tests a broker that refuses a running worker. This is reported once for all queues. */
import { expect, test } from "bun:test";
import { renameSync } from "node:fs";
import { eddy, IMPORT_EDDY, scratch, startEddy } from "./process.ts";

test("a worker of three queues reports once that its file was removed", async () => {
  await using folder = await scratch();
  await Bun.write(
    folder.file("worker.ts"),
    `${IMPORT_EDDY}
     export const jobs = createJobs({ queues: ["a", "b", "c"].map((name) => queue(name).handle(() => {})) });`,
  );
  await using worker = startEddy(["worker"], { cwd: folder.path });
  await worker.outputs(/Ready/);
  renameSync(folder.file("eddy.sqlite"), folder.file("moved.sqlite"));
  const { code, out, err } = await worker.exited();
  expect([code, err]).toEqual([1, "Stopped: the broker refused the worker. See the log\n"]);
  expect(out.match(/the file was removed or replaced while it was open/g)).toHaveLength(1);
  expect(out).not.toContain("retrying");
  expect(out).toMatch(
    /ERROR The broker refused the worker .+\n.+ Stopping: .+ reason="the broker refused the worker"\n.+ Stopped\n$/,
  );
});

test("a drain reports it too", async () => {
  await using folder = await scratch();
  await Bun.write(
    folder.file("worker.ts"),
    `import { renameSync } from "node:fs";
     ${IMPORT_EDDY}
     export const jobs = createJobs({ queues: [queue("a").handle(() => renameSync("eddy.sqlite", "moved.sqlite"))] });`,
  );
  await eddy(["enqueue", "a", "1"], { cwd: folder.path });
  const { code, out, err } = await eddy(["drain"], { cwd: folder.path });
  expect([code, out]).toEqual([1, ""]);
  expect(err.match(/the file was removed or replaced while it was open/g)).toHaveLength(1);
  expect(err).toMatch(
    /ERROR The broker refused the worker .+\n(.+\n)*Stopped: the broker refused the worker\. See the log\n$/,
  );
});
