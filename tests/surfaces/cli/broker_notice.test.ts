import { expect, test } from "bun:test";
import { join } from "node:path";
import { eddy, START, scratch, startOnTerminal } from "./process.ts";

test("a terminal shows the broker, without its password", async () => {
  await using folder = await scratch();
  using refusing = Bun.listen({
    hostname: "127.0.0.1",
    port: 0,
    socket: { data: (socket) => void socket.end() },
  });
  const host = `127.0.0.1:${refusing.port}`;
  const env = { EDDY_BROKER: `amqp://ada:hush@${host}/app` };
  await using command = startOnTerminal(`'${START.bun.join("' '")}' stats q`, { cwd: folder.path, env });
  const { out } = await command.exited();
  expect(out).toStartWith(`Broker: amqp://${host}\r\n`);
  expect(out).not.toContain("hush");
});

test("a broker from .env is named on standard error", async () => {
  await using folder = await scratch({ ".env": "EDDY_BROKER=sqlite:mine.sqlite" });
  expect(await eddy(["enqueue", "q", "1", "2"], { cwd: folder.path })).toEqual({
    code: 0,
    out: "q: 2 accepted, 0 rejected\n",
    err: "Broker: sqlite:mine.sqlite\n",
  });
  expect((await eddy(["stats", "--json"], { cwd: folder.path })).err).toBe("");
});

test("in a Worker's project, the default file gets a warning", async () => {
  await using folder = await scratch({ "wrangler.jsonc": "{}" });
  const errors = async (...args: string[]) => (await eddy(args, { cwd: folder.path })).err;
  expect(await errors("enqueue", "q", "1", "--json")).toMatch(/Worker never reads.\n.*--url/);
  expect(await errors("doctor")).toContain("Worker never reads");
  expect(await errors("pause", "q")).toContain("Worker never reads");
  expect(await errors("pause", "q", "--broker=sqlite:eddy.sqlite")).toBe("");
});

const APP = `import { createJobs, queue } from ${JSON.stringify(join(import.meta.dir, "../../../runtimes/app/mod.ts"))};
  const queues = [queue("q").handle(() => {})];`;

test("a broker in a function makes each command suggest --url, if it has that flag", async () => {
  await using folder = await scratch({
    "worker.ts": `${APP} export const jobs = createJobs({ queues, broker: () => {} });`,
  });
  const errors = async (...args: string[]) => (await eddy(args, { cwd: folder.path })).err;
  for (const args of [["stats"], ["enqueue", "q", "1"], ["doctor"]])
    expect(await errors(...args)).toContain("with --broker, or the address of the running app with --url");
  expect(await errors("worker")).toMatch(/with --broker$/m);
});

test.each(["stats", "doctor", "check"])("%s suggests --url in a Worker's project", async (command) => {
  await using folder = await scratch({
    "wrangler.jsonc": "{}",
    "worker.ts": `${APP} export const jobs = createJobs({ queues });`,
  });
  expect((await eddy([command], { cwd: folder.path })).err).toContain("--url");
});
