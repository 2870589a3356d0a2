/** The warning about an id that NATS may forget. */
import { afterEach, expect, test } from "bun:test";
import { createJobs, every, queue, schedules } from "../../../runtimes/app/mod.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { until } from "../../support/until.ts";
import { eddy } from "../../surfaces/cli/process.ts";

const nats = natsForFile();
const WARNING = expect.stringMatching(/^A job has an id, .* Add \?keepIds=true /);

const apps = [];
afterEach(() => Promise.all(apps.splice(0).map((app) => app.close())));

/** Returns an app and its warnings. A process warns once for each URL, so each app gets a prefix. */
function appOf(query, queues, more = {}) {
  const warnings = [];
  const log = (level, text) => void (level === "warn" && warnings.push(text));
  const broker = `${nats.server.url}?prefix=${nats.name()}${query}`;
  apps.push(createJobs({ broker, queues, log, ...more }));
  return { jobs: apps.at(-1), warnings };
}

const mails = queue("mails").handle(() => {});
const senders = queue("senders").handle((job) => job.enqueue(mails, "", { id: job.id }));

test.each([
  ["enqueue", (jobs, id) => jobs.enqueue(mails, "", { id })],
  [
    "enqueueMany",
    (jobs, id) =>
      jobs.enqueueMany(mails, [
        { body: "", key: "a" },
        { body: "", id },
      ]),
  ],
  ["job.enqueue", (jobs) => jobs.enqueue(senders, "").then(() => jobs.drain())],
])("%s with an id warns once", async (_, enqueue) => {
  const { jobs, warnings } = appOf("", [mails, senders]);
  for (const id of ["a", "b"]) await enqueue(jobs, id);
  expect(warnings).toEqual([WARNING]);
});

test("the command line warns, but not of the doctor's ids", async () => {
  const env = { EDDY_BROKER: nats.server.url };
  const enqueued = await eddy(["enqueue", "typed", "1", "--id", "a"], { env });
  expect(enqueued).toMatchObject({ code: 0, err: expect.stringContaining("?keepIds=true") });
  const { out, err } = await eddy(["doctor"], { env });
  expect(out + err).not.toContain("keepIds");
});

test.each(["&keepIds=true", "&keepIds=false", "&index=true"])("%s is silent", async (query) => {
  const { jobs, warnings } = appOf(query, [mails]);
  await jobs.enqueue(mails, "", { id: "a" });
  expect(warnings).toEqual([]);
});

test.each([
  [undefined, [WARNING]],
  [false, []],
])("the option keepIds: %p", async (keepIds, wanted) => {
  const warnings = [];
  const broker = () => nats.connect({ keepIds, onWarning: (text) => warnings.push(text) });
  await appOf("", [mails], { broker }).jobs.enqueue(mails, "", { id: "a" });
  expect(warnings).toEqual(wanted);
});

test("ids that get a record anyway, and those that Eddy makes, are silent", async () => {
  const ran = new Set();
  const work = queue("work").handle(({ body }) => void ran.add(body.slice(0, 5)));
  const reused = queue("reused", { dedupeWindow: 0 }).handle(() => {});
  const runs = queue("runs").workflow(async (run) => {
    await run.enqueue(work, "sent");
    await run.step("saves", () => 1);
    await run.step("waits", () => until("the save has sent the job", () => ran.has("sent")));
    await run.invoke("child", work, "child");
  });
  const { jobs, warnings } = appOf("", [work, reused, runs], {
    schedules: schedules(
      every("small", "1s", work, "small"),
      every("large", "1s", work, "large".repeat(30_000)),
    ),
  });
  await jobs.enqueue(work, "plain");
  await jobs.enqueue(work, "key", { id: "a", key: "a" });
  await jobs.enqueue(work, "once", { id: "b", unique: "latest" });
  await jobs.enqueue(work, "later", { id: "c", delay: "1h" });
  await jobs.enqueue(reused, "", { id: "d" });
  await jobs.enqueue(runs, "", { id: "e" });
  await jobs.start();
  await until("all have run", () => ["small", "large", "child"].every((body) => ran.has(body)));
  expect(warnings).toEqual([]);
});
