/** Tests the command `schedules`. */
import { beforeAll, expect, test } from "bun:test";
import { resolve } from "node:path";
import { IMPORT_EDDY, scratch } from "./process.ts";
import { eddy } from "./warm_process.ts";

const ROOT = resolve(import.meta.dir, "../../..");
const WORKER = `
  ${IMPORT_EDDY}
  import { cron, every, schedules } from "${ROOT}/src/schedules/mod.ts";
  const reports = queue("reports");
  export const jobs = createJobs({
    queues: [reports.handle(() => {}), queue("others").handle(() => {})],
    schedules: schedules(
      cron("daily", "0 3 * * *", reports, {}, { timeZone: "Europe/Berlin" }),
      every("often", "7d", reports, {}),
    ),
  });`;

let folder: Awaited<ReturnType<typeof scratch>>;
const run = (...args: string[]) => eddy(["schedules", ...args], { cwd: folder.path });

beforeAll(async () => {
  folder = await scratch();
  await Bun.write(folder.file("worker.ts"), WORKER);
  // A drain finds no job, and leaves the schedules behind.
  expect((await eddy(["drain"], { cwd: folder.path })).code).toBe(0);
  return () => folder[Symbol.asyncDispose]();
});

test("shows schedules, changes them, and enqueues their jobs", async () => {
  const time = String.raw`\d{4}-\d\d-\d\dT\S+Z`;
  const daily = (next: string, last = "never") =>
    String.raw`daily  0 3 \* \* \* Europe/Berlin  ${next} +${last}`;
  const shown = await run("reports");
  const often = `often  every 7d +${time} +never`;
  expect(shown.out).toMatch(new RegExp(`^name   when +next +last\n${daily(time)}\n${often}\n$`));
  expect((await run("others")).out).toBe("There are no schedules\n");

  expect((await run("reports", "pause", "daily")).out).toBe("Paused daily\n");
  expect((await run("reports")).out).toMatch(new RegExp(daily("paused")));
  expect((await run("reports", "trigger", "daily")).out).toBe("Enqueued a job of daily\n");
  expect(JSON.parse((await eddy(["stats", "reports", "--json"], { cwd: folder.path })).out)[0]).toMatchObject(
    {
      ready: 1,
      delayed: 0,
    },
  );
  expect((await run("reports", "resume", "daily")).out).toBe("Resumed daily\n");
  expect((await run("reports")).out).toMatch(new RegExp(daily("soon", time)));
  expect((await eddy(["drain"], { cwd: folder.path })).code).toBe(0);
  expect((await run("reports")).out).toMatch(new RegExp(daily(time, time)));

  expect(JSON.parse((await run("reports", "remove", "often", "--json")).out)).toEqual({
    queue: "reports",
    schedule: "often",
    action: "remove",
  });
  const { queue, schedules } = JSON.parse((await run("reports", "--json")).out);
  expect([queue, schedules.length]).toEqual(["reports", 1]);
  expect(schedules[0]).toMatchObject({ name: "daily", cron: "0 3 * * *", declared: true, paused: false });
});

test("shows the schedules of all queues, also before a worker has started and after a change", async () => {
  await using own = await scratch();
  const at = { cwd: own.path };
  await Bun.write(own.file("worker.ts"), WORKER);
  expect((await eddy(["enqueue", "others", "1"], at)).code).toBe(0);
  const waiting = (name: string) => `${name}        when a worker starts  never`;
  expect((await eddy(["schedules", "reports"], at)).out).toBe(
    `name   when  next                  last\n${waiting("daily")}\n${waiting("often")}\n`,
  );
  expect((await eddy(["schedules", "reports", "pause", "often"], at)).err).toBe(
    'Queue "reports" is not created yet. The first worker or enqueue creates it\n',
  );
  expect((await eddy(["drain"], at)).code).toBe(0);
  await Bun.write(own.file("worker.ts"), WORKER.replace(/every\("often".*/, ""));
  const [head, daily, often, ...others] = (await eddy(["schedules"], at)).out.trim().split("\n");
  expect(head).toMatch(/^queue +name +when +next +last$/);
  expect(daily).toMatch(/^reports +daily +0 3 .*Z +never$/);
  expect(often).toMatch(/^reports +often +every 7d +removed from the code +never$/);
  expect(others).toEqual([]);
  expect(JSON.parse((await eddy(["schedules", "--json"], at)).out)).toMatchObject([
    { queue: "reports", schedules: [{ name: "daily" }, { name: "often", removed: true }] },
    { queue: "others", schedules: [] },
  ]);
});

test("wrong arguments are refused with a suggestion", async () => {
  const cases: readonly [string[], number, string][] = [
    [["reports", "stop", "daily"], 2, 'Unknown ACTION "stop". Use one of pause, resume, trigger, remove'],
    [["reports", "pause"], 2, "Missing argument: NAME"],
    [["reports", "pause", "dayly"], 1, 'Queue reports has no schedule "dayly". Did you mean "daily"?'],
  ];
  for (const [args, code, message] of cases) {
    const ended = await run(...args);
    expect([ended.code, ended.err.split("\n")[0]]).toEqual([code, message]);
  }
});
