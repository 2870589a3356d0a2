/** Runs one real job on each runtime, with SQLite as its store. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { Workerd } from "../support/workerd.ts";
import { RunningCommand, scratch } from "../surfaces/cli/process.ts";
import { DENO } from "./deno/process.ts";
import { NODE } from "./node/process.ts";
import { enqueueMails, MAIL, ROOT, TOKEN, untilEmpty } from "./workers/example_mails.ts";

test.each([
  ["Bun", [process.execPath, "runtimes/bun/main.ts"]],
  ["Deno", [DENO, "run", "-A", "runtimes/deno/main.ts"]],
  ["Node", [NODE, "runtimes/node/main.ts"]],
])("%s runs a job that another process enqueued", async (_, eddy) => {
  await using folder = await scratch();
  const env = { EDDY_BROKER: `sqlite:${folder.file("jobs.sqlite")}`, DENO_NO_UPDATE_CHECK: "1" };
  await using enqueue = new RunningCommand([...eddy, "enqueue", "emails"], { cwd: ROOT, env, input: MAIL });
  expect(await enqueue.ended()).toMatchObject({ code: 0 });
  await using drain = new RunningCommand([...eddy, "drain"], { cwd: ROOT, env });
  const { code, out, err } = await drain.ended();
  expect([code, out + err]).toEqual([0, expect.stringContaining("E-mail sent")]);
});

test("workerd runs a job in a Durable Object", async () => {
  const sent = Promise.withResolvers<void>();
  const workerd = await Workerd.start({
    entry: join(ROOT, "tests/hosts/workers/object_only_worker.ts"),
    bindings: { EDDY_TOKEN: TOKEN },
    objects: { EDDY_QUEUE: "EddyQueue" },
    output: (text) => text.includes("E-mail sent") && sent.resolve(),
  });
  try {
    await enqueueMails(workerd, 1);
    await untilEmpty(workerd);
    await sent.promise;
  } finally {
    await workerd.stop();
  }
});
