/** Tests the commands about a single job: `job`, `cancel` and `run-now`, and jobs that expire. */
import { beforeAll, describe, expect, test } from "bun:test";
import * as v from "valibot";
import { rowsOf } from "../../../runtimes/cli/commands/job.ts";
import { DURATION } from "../../../runtimes/cli/input/flags.ts";
import type { JobDetails } from "../../../src/producer/single_jobs.ts";
import { shownDuration } from "../../../src/util/duration_text.ts";
import { eddy, IMPORT_EDDY, scratch } from "./process.ts";

const WORKER = `
  ${IMPORT_EDDY}
  const images = queue("images").handle(async (job) => {
    job.progress({ percent: 50 });
    job.note("half-way");
    if (job.body === "bad") throw new TypeError("no luck");
    return { size: 7 };
  }, { keepDone: {}, maxAttempts: 1 });
  export const jobs = createJobs({ queues: [images] });`;

let folder: Awaited<ReturnType<typeof scratch>>;
const run = (...args: string[]) => eddy(args, { cwd: folder.path });

beforeAll(async () => {
  folder = await scratch();
  await Bun.write(folder.file("worker.ts"), WORKER);
  await Bun.write(folder.file("notes.ts"), WORKER.replace('"images"', '"notes"'));
  await run("enqueue", "images", '"good"', "--id", "good", "--header", "trace=hush", "--expires", "2h");
  await run("enqueue", "images", '"bad"', "--id", "bad");
  await run("drain");
  return () => folder[Symbol.asyncDispose]();
});

describe("job", () => {
  test("shows what became of a job", async () => {
    const done = await run("job", "images", "good");
    expect([done.code, done.err]).toEqual([0, ""]);
    const at = String.raw`\d+(ms|s|m) ago, \d{4}-\S+Z`;
    const lines = [
      "id        good",
      "state     done",
      "attempts  1 of 1",
      "priority  normal",
      "headers   trace",
      `enqueued  ${at}`,
      String.raw`expires   in 1h, \d{4}-\S+Z`,
      `done      ${at}`,
      'progress  {"percent":50}',
      String.raw`notes     \d+(ms|s|m) ago: half-way`,
      'result    {"size":7}',
    ];
    expect(done.out).toMatch(new RegExp(`^${lines.join("\n")}\n$`));
    const dead = (await run("job", "images", "bad", "--bodies")).out;
    expect(dead).toMatch(/\nstate {5}failed\n/);
    expect(dead).toMatch(
      /\nfailure {3}attempt 1, \d+(ms|s|m) ago\n {10}TypeError: no luck\n {10} +at .+worker\.ts:6:.+\n/,
    );
    expect(dead).not.toContain("src/worker");
    expect(dead).toMatch(/\nbody {6}"bad"\n$/);
  });

  test("--json prints it with the same fields as over HTTP", async () => {
    const { out } = await run("job", "images", "good", "--json");
    expect(JSON.parse(out)).toMatchObject({
      queue: "images",
      id: "good",
      state: "done",
      result: { size: 7 },
    });
    expect(JSON.parse(out)).not.toHaveProperty("body");
  });
});

test("run-now starts a dead letter again, or a delayed job", async () => {
  await run("enqueue", "images", '"bad"', "--id", "worse");
  await run("drain");
  expect((await run("run-now", "images", "worse")).out).toBe("worse was failed, and is ready now\n");
  expect((await run("run-now", "images", "worse")).out).toBe("worse is ready already\n");
  await run("enqueue", "images", "1", "--id", "later", "--delay", "1000s");
  const { out } = await run("run-now", "images", "later", "--json");
  expect(JSON.parse(out)).toEqual({ queue: "images", id: "later", was: "delayed" });
});

test("cancel deletes a job that waits", async () => {
  await run("enqueue", "images", "1", "--id", "wrong", "--delay", "1000s");
  expect(await run("cancel", "images", "wrong")).toEqual({
    code: 0,
    out: "Cancelled wrong, which was delayed\n",
    err: "",
  });
});

test("a job that is unknown or done is reported with exit code 1", async () => {
  for (const command of ["job", "cancel", "run-now"]) {
    const { code, out, err } = await run(command, "images", "lost");
    expect([code, out]).toEqual([1, ""]);
    expect(err).toStartWith('Queue images has no job "lost". ');
  }
  for (const command of ["cancel", "run-now"]) {
    const { code, err } = await run(command, "images", "good");
    expect([code, err]).toEqual([1, 'Job "good" is done already, so nothing was changed\n']);
  }
});

test("--state takes both names of a state", async () => {
  for (const [state, text] of Object.entries({
    held: "No running",
    running: "No running",
    dead: "bad ",
    failed: "bad ",
  }))
    expect((await run("peek", "images", "--state", state)).out).toStartWith(text);
});

test("a job that waits for a signal is waiting, and has no attempts", () => {
  const waitingFor = [{ kind: "signal", name: "approval" }];
  const job = { id: "a", state: "delayed", attempts: 0, headers: {}, steps: {}, enqueuedAt: 0, waitingFor };
  const rows = rowsOf(job as unknown as JobDetails, 5, 0);
  expect(rows.slice(1, 3)).toEqual([["state", "waiting"], ["attempts"]]);
});

test("a plain job with stored steps shows them", () => {
  const job = { id: "a", state: "dead", attempts: 1, headers: {}, steps: { measure: 7 }, enqueuedAt: 0 };
  expect(rowsOf(job as unknown as JobDetails, 5, 0)).toContainEqual(["steps", "measure: 7"]);
});

test("finished jobs can be listed and deleted", async () => {
  await run("enqueue", "notes", "1", "--id", "note", "--any-queue");
  await run("drain", "notes.ts");
  const listed = await run("peek", "notes", "--any-queue", "--state", "done");
  expect(listed.out).toMatch(/^note {2}attempts 1, done \S+Z\n$/);
  expect((await run("clear", "notes", "--any-queue", "--state", "done")).out).toBe("Deleted 1 job\n");
});

describe("durations", () => {
  const parse = (text: string) => v.safeParse(DURATION, text);

  test("have a unit", () => {
    for (const [text, ms] of [
      ["500ms", 500],
      ["90s", 90_000],
      ["10m", 600_000],
      ["2h", 7_200_000],
      ["7d", 604_800_000],
      ["1h30m", 5_400_000],
      ["1.5h", 5_400_000],
      ["3 days", 259_200_000],
    ] as const) {
      expect(parse(text)).toMatchObject({ success: true, output: ms });
    }
    for (const text of ["", "10", "0s", "1,5h", "-1s", "10M", "1y", "99999999d"]) {
      expect([text, parse(text).success]).toEqual([text, false]);
    }
  });

  test("are shown in the longest unit that they fill", () => {
    const shown = [0, 999, 1_000, 119_999, 3_600_000, 86_399_999, 1e12].map(shownDuration);
    expect(shown).toEqual(["0ms", "999ms", "1s", "1m", "1h", "23h", "11,574d"]);
  });
});

test("the log, `dead` and `job` say for how long a dead letter was tried", async () => {
  await using own = await scratch({
    "worker.ts": WORKER.replace("maxAttempts: 1", "maxAttempts: 2, backoff: () => 0"),
  });
  const inOwn = (...args: string[]) => eddy(args, { cwd: own.path });
  await inOwn("enqueue", "images", '"bad"', "--id", "bad");
  expect((await inOwn("drain")).err).toMatch(/now a dead letter.+2 attempts in [\d.]+m?s/);
  expect((await inOwn("dead", "images")).out).toMatch(/^bad {2}attempts 2 of 2 in [\d.]+m?s, failed /);
  expect((await inOwn("job", "images", "bad")).out).toMatch(/\nattempts {2}2 of 2 in [\d.]+m?s\n/);
});
