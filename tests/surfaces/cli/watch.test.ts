import { expect, test } from "bun:test";
import { IMPORT_EDDY, RUNTIMES, RunningCommand, START, scratch } from "./process.ts";
import { eddy } from "./warm_process.ts";

const WORKER = `${IMPORT_EDDY}
  import { version } from "./lib/version.ts";
  const handler = queue("q").handle(async (job) => {
    console.log("run", version, process.env.WORD, "attempt=" + job.attempt);
    await new Promise((_, reject) => job.signal.addEventListener("abort", () => reject(job.signal.reason)));
  }, { lease: 600_000 });
  export const jobs = createJobs({ queues: [handler], grace: 10 });`;

test.each([...RUNTIMES])("--watch on %s hands a running job to the new code", async (runtime) => {
  await using folder = await scratch({
    "worker.ts": WORKER,
    "lib/version.ts": 'export const version = "v1";',
    ".env": "WORD=a",
  });
  const options = { cwd: folder.path, env: { NODE_ENV: "development" } };
  await eddy(["enqueue", "q", "1"], options);
  await using watch = new RunningCommand([...START[runtime], "worker", "--watch"], options);
  try {
    await watch.outputs(/run v1 a attempt=1/);
    await Bun.write(folder.file("lib/version.ts"), "export const version = ;");
    await watch.outputs(/starts again when a file changes/);
    await watch.complains(/Could not load worker.ts/);
    await Bun.write(folder.file("lib/version.ts"), 'export const version = "v2";');
    await watch.outputs(/run v2 a attempt=1/);
    await Bun.write(folder.file(".env"), "WORD=b");
    await watch.outputs(/run v2 b attempt=1/);
    await Bun.write(folder.file(".env.local"), "WORD=c");
    await watch.outputs(/run v2 c attempt=1/);
  } finally {
    watch.signal("SIGTERM");
    await watch.ended();
  }
  expect(await watch.ended()).toMatchObject({ code: 0, out: expect.not.stringContaining("changed=eddy") });
  expect(JSON.parse((await eddy(["stats", "--json"], options)).out)).toMatchObject([{ ready: 1, held: 0 }]);
});

test("--watch ends if the command line is wrong", async () => {
  await using folder = await scratch();
  const ended = await eddy(["worker", "gone.ts", "--watch"], { cwd: folder.path });
  expect(ended).toMatchObject({ code: 2, err: expect.stringContaining("gone.ts does not exist") });
});
