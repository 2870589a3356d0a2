/** In production, a token below 16 characters opens and signs nothing. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { queue } from "../../../runtimes/app/mod.ts";
import { Workerd } from "../../support/workerd.ts";
import { scratchJobs } from "./scratch.ts";

const { create } = scratchJobs();
const mails = queue("mails").handle(() => {});
const SHORT = "15-characters-x";
const LONG = "16-characters-xy";
const WHY = "too short for production";

function request(path: string, token?: string, method = "GET") {
  return new Request(`http://localhost${path}`, {
    method,
    headers: token ? { authorization: `Bearer ${token}` } : {},
  });
}

async function expectRefused(answer: Promise<Response>, status = 503) {
  const response = await answer;
  const { error } = await response.json();
  expect(response.status).toBe(status);
  expect(error).toContain(WHY);
  expect(error).not.toContain(SHORT);
}

function deployed(env: object, options = {}) {
  Object.assign(process.env, { RENDER: "true" }, env);
  return create({ queues: [mails], log: () => {}, ...options });
}

test.each(["EDDY_TOKEN", "EDDY_HTTP_TOKEN"])("%s opens the API only with 16 characters", async (variable) => {
  const api = deployed({ [variable]: SHORT }).dashboard();
  await expectRefused(api(request("/v1/queues", SHORT)));
  await expectRefused(api(request("/metrics", SHORT)));
  await expectRefused(api(request("/v1/queues/mails/jobs/a/stream-token", SHORT, "POST")));
  expect((await deployed({ [variable]: LONG }).dashboard()(request("/v1/queues", LONG))).status).toBe(200);
});

test("jobs, the health check and CRON_SECRET go on working", async () => {
  const jobs = deployed({ EDDY_TOKEN: SHORT, CRON_SECRET: "cron" });
  await jobs.enqueue(mails, 1);
  expect((await jobs.dashboard()(request("/health"))).status).toBe(200);
  expect(await (await jobs.cron()(request("/", "cron"))).json()).toMatchObject({ acked: 1 });
});

test("a short read token closes only itself", async () => {
  const api = deployed({ EDDY_TOKEN: LONG, EDDY_HTTP_READ_TOKEN: SHORT }).dashboard();
  await expectRefused(api(request("/v1/queues", SHORT)), 401);
  expect((await api(request("/v1/queues", LONG))).status).toBe(200);
});

test("authorize goes on working, and its short token lets nobody past it", async () => {
  let isSignedIn = true;
  const api = deployed({}).dashboard({ token: SHORT, authorize: () => isSignedIn });
  expect((await api(request("/v1/queues"))).status).toBe(200);
  isSignedIn = false;
  expect((await api(request("/v1/queues"))).status).toBe(403);
  await expectRefused(api(request("/v1/queues", SHORT)));
});

test("a short secret signs no stream token, and none that it has signed opens a stream", async () => {
  const token = await create({ streamSecret: SHORT }).streamToken(mails, "a");
  const stream = request(`/v1/stream?token=${token}`);
  const jobs = deployed({ EDDY_TOKEN: SHORT });
  await expect(jobs.streamToken(mails, "a")).rejects.toThrow(`EDDY_TOKEN is ${WHY}`);
  await expect(create({ streamSecret: SHORT }).streamToken(mails, "a")).rejects.toThrow(
    `streamSecret is ${WHY}`,
  );
  await expectRefused(jobs.stream(stream));
  await expectRefused(jobs.dashboard()(stream));
  expect((await jobs.dashboard({ authorize: () => true })(stream)).status).toBe(401);
  expect(await create({ streamSecret: LONG }).streamToken(mails, "a")).toBeString();
});

describe("on Workers", () => {
  let workerd: Workerd;
  beforeAll(async () => {
    workerd = await Workerd.start({
      entry: `${import.meta.dir}/short_tokens_worker.ts`,
      objects: { EDDY_QUEUE: "EddyQueue" },
      bindings: { EDDY_TOKEN: SHORT },
    });
  });
  afterAll(() => workerd?.stop());
  const ask = (path: string, host: string) =>
    workerd.fetch(path, {
      method: path === "/stream" ? "HEAD" : "GET",
      headers: { authorization: `Bearer ${SHORT}`, "x-host": host },
    });

  test("the request's host decides, also within one isolate", async () => {
    expect((await ask("/v1/queues", "localhost")).status).toBe(200);
    await expectRefused(ask("/v1/queues", "shop.example"));
    expect((await ask("/v1/queues", "127.0.0.1")).status).toBe(200);
    expect((await ask("/stream", "localhost")).status).toBe(200);
    expect((await ask("/stream", "shop.example")).status).toBe(503);
  });

  test.each(["localhost", "shop.example"])("the health check and authorize work on %s", async (host) => {
    expect((await ask("/health", host)).status).toBe(200);
    expect((await ask("/admin/v1/queues", host)).status).toBe(200);
  });
});
