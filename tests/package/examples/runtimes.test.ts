/** Runs the example of a cron drain on Deno, as a real process. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { mkdirSync, rmSync } from "node:fs";
import { join, relative } from "node:path";
import { tasks } from "../../../deno.json";
import { DENO, ROOT } from "../../hosts/deno/process.ts";
import { RunningCommand } from "../../surfaces/cli/process.ts";

/** Deno's tasks may write only below the project's folder. */
const folder = join(ROOT, ".eddy", `examples-${process.pid}`);
beforeAll(() => mkdirSync(folder, { recursive: true }));
afterAll(() => rmSync(folder, { recursive: true }));

test.each([
  ["SIGTERM", [DENO, "task", "--quiet", "example:cron"]],
  // `deno task` forwards SIGINT twice, and the copy can kill a process that is already exiting.
  ["SIGINT", tasks["example:cron"].command.split(" ")],
])("the cron drain on Deno is scheduled, and ends after %s", async (signal, command) => {
  const env = {
    NO_COLOR: "1",
    EDDY_BROKER: `sqlite:${relative(ROOT, join(folder, `${signal}.sqlite`))}`,
    DENO_SERVE_ADDRESS: "tcp:127.0.0.1:0",
  };
  await using cron = new RunningCommand(command, { cwd: ROOT, env });
  await cron.outputs(/^Draining by the schedule \* \* \* \* \*\n/);
  cron.signal(signal);
  expect(await cron.exited()).toMatchObject({ code: 0, err: "" });
});
