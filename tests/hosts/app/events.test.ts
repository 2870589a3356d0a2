/** The option `on` of `createJobs` and of `jobs.start`. */
import { expect, test } from "bun:test";
import * as v from "valibot";
import { type EventListener, type Jobs, queue } from "../../../runtimes/app/mod.ts";
import { until } from "../../support/until.ts";
import { scratchJobs } from "./scratch.ts";

const { create } = scratchJobs();
const doomed = queue("doomed").handle((job) => job.deadLetter("No luck"));
const log = () => {};
const post = (path: string) =>
  new Request(`http://localhost${path}`, { method: "POST", headers: { authorization: "Bearer secret" } });

function deadLetters() {
  const ids: string[] = [];
  const on: EventListener = (event) => {
    if (event.type === "finished" && event.verdict === "dead") ids.push(event.jobId);
  };
  return { ids, on };
}

test.each<[string, (jobs: Jobs) => unknown]>([
  ["drain", (jobs) => jobs.drain()],
  ["drainInBackground", (jobs) => jobs.drainInBackground()],
  ["scheduled", (jobs) => jobs.scheduled()],
  ["start", (jobs) => jobs.start()],
  ["the cron route", (jobs) => jobs.cron({ secret: "secret" })(post("/"))],
  ["the API", (jobs) => jobs.dashboard({ token: "secret" })(post("/v1/drain"))],
])("%s calls the app's listener once for each event", async (_, run) => {
  const { ids, on } = deadLetters();
  const jobs = create({ queues: [doomed], log, on });
  await jobs.enqueue(doomed, 1, { id: "a" });
  await run(jobs);
  await until("the job is dead", async () => (await jobs.find(doomed, "a"))?.state === "dead");
  expect(ids).toEqual(["a"]);
});

test.each(["start", "drain"] as const)("the listener of %s is called beside the app's", async (method) => {
  const [app, own] = [deadLetters(), deadLetters()];
  const jobs = create({ queues: [doomed], log, on: app.on });
  await jobs.enqueue(doomed, 1, { id: "a" });
  await jobs[method]({ on: own.on });
  await until("the job is dead", async () => (await jobs.find(doomed, "a"))?.state === "dead");
  expect([app.ids, own.ids]).toEqual([["a"], ["a"]]);
});

test("the listener hears of dead letters whose handler threw nothing", async () => {
  const { ids, on } = deadLetters();
  const hangs = queue("hangs").handle(() => new Promise(() => {}), { timeout: 10, maxAttempts: 1 });
  const strict = queue("strict", { body: v.string() }).handle(() => {});
  const jobs = create({ queues: [hangs, strict], abortWaitMs: 10, log, on });
  await jobs.enqueue(hangs, 1, { id: "timeout" });
  await jobs.enqueue(queue("strict", { codec: "text" }), "1", { id: "schema" });
  await jobs.drain();
  expect(ids.sort()).toEqual(["schema", "timeout"]);
});

test("a listener that is no function is refused, and start is still a callback", async () => {
  expect(() => create({ queues: [doomed], on: "dead" as never })).toThrow("Invalid on");
  const jobs = create({ queues: [doomed], log });
  await expect(jobs.start({ on: "dead" as never })).rejects.toThrow("Invalid on");
  expect((await Promise.resolve({ port: 3000 }).then(jobs.start)).stats()).toHaveLength(1);
});
