/** `dueAt - Date.now()` is negative once that time has passed. Such a delay means now, wherever it is given. */
import { expect, test } from "bun:test";
import { MemoryBroker } from "../../../adapters/memory.ts";
import { createJobs, jobFor, queue } from "../../../runtimes/app/mod.ts";
import { createClient } from "../../../src/http/clients/client.ts";

function appOf(options = {}) {
  const ran = [];
  const mails = queue("mails").handle(({ body }) => void ran.push(body));
  const flows = queue("flows").workflow(async ({ body }) => void ran.push(body));
  const planners = queue("planners").handle(
    async (job) => {
      if (job.attempt === 1) return job.retry(job.body);
      await job.enqueue(mails, "job.enqueue", job.body);
      await job.enqueueMany(mails, [{ body: "job.enqueueMany", ...job.body }]);
    },
    { backoff: () => "1h" },
  );
  const parents = queue("parents").workflow(async (run) => {
    await run.enqueue(mails, "run.enqueue", run.body);
    await run.invoke("child", flows, "run.invoke", run.body);
  });
  const broker = new MemoryBroker({ now: () => Date.now() });
  const queues = [mails, flows, planners, parents];
  const jobs = createJobs({ queues, broker: () => broker, log() {}, ...options });
  const route = jobs.dashboard({ authorize: () => true });
  const post = (path, body, headers = {}) =>
    route(
      new Request(`http://localhost/v1/queues/${path}`, {
        method: "POST",
        headers: { "content-type": "application/json", ...headers },
        body: JSON.stringify(body),
      }),
    );
  const client = createClient({
    url: "http://localhost",
    fetch: (url, init) => route(new Request(url, init)),
  });
  const drained = async () => {
    expect(await jobs.drain({ budget: { maxWait: 0 } })).toMatchObject({ dead: 0, left: 0 });
    return ran.toSorted();
  };
  return {
    jobs,
    mails,
    flows,
    planners,
    parents,
    post,
    client,
    drained,
    [Symbol.asyncDispose]: () => jobs.close(),
  };
}

const PAST = [{ delay: -5_000 }, { delay: -0.4 }];

test.each(PAST)("a producer's job with %j runs now", async (past) => {
  await using app = appOf();
  const { jobs, mails, flows } = app;
  await jobs.enqueue(mails, "enqueue", past);
  await jobs.enqueue(mails, "debounced", { ...past, id: "a", unique: "latest", maxDelay: "1m" });
  await jobs.enqueueMany(mails, [{ body: "member", ...past }], { whenDone: jobFor(mails, "whenDone", past) });
  await jobs.send(flows, "a", "note", 1, { start: { body: "start", ...past } });
  expect(await app.drained()).toEqual(["debounced", "enqueue", "member", "start", "whenDone"]);
});

test.each(PAST)("a handler's retry and its jobs with %j run now", async (past) => {
  await using app = appOf();
  await app.jobs.enqueue(app.planners, past);
  await app.jobs.enqueue(app.parents, past);
  expect(await app.drained()).toEqual(["job.enqueue", "job.enqueueMany", "run.enqueue", "run.invoke"]);
});

test.each(PAST)("a job with %j runs now if it comes over HTTP", async (past) => {
  await using app = appOf();
  await app.client.enqueue(app.mails, "client", past);
  await app.post("flows/jobs/a/messages/note", { value: 1, start: { body: "start", ...past } });
  await app.post("mails/jobs", "header", { "eddy-delay-ms": "-5000" });
  expect(await app.drained()).toEqual(["client", "header", "start"]);
});

test("other negative times are still refused", async () => {
  await using app = appOf();
  for (const options of [{ delay: "-5s" }, { delay: -Infinity }, { expires: -1 }])
    await expect(app.jobs.enqueue(app.mails, 0, options)).rejects.toMatchObject({ code: "invalid-option" });
  expect((await app.post("mails/jobs", 0, { "eddy-delay": "-5s" })).status).toBe(400);
});
