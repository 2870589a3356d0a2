/** The routes of `createJobs`: the cron, the dashboard with the API, and streams. */
import { expect, test } from "bun:test";
import { Hono } from "hono";
import { type DashboardOptions, queue } from "../../../runtimes/app/mod.ts";
import { slowJson } from "../../../runtimes/app/routes/cron.ts";
import { scratchJobs } from "./scratch.ts";

const { create } = scratchJobs();
const notes = queue<string>("notes").handle((job) => job.write(job.body));
const ORIGIN = "http://localhost:3000";
const get = (path: string, headers = {}) => new Request(ORIGIN + path, { headers });
const post = (headers = {}) =>
  new Request(`${ORIGIN}/admin/jobs/v1/queues/notes/jobs`, { method: "POST", body: '"Hi"', headers });
const bearer = (token: string) => ({ authorization: `Bearer ${token}` });
const dashboard = (options?: DashboardOptions) =>
  create({ queues: [notes] }).dashboard({ basePath: "/admin/jobs", ...options });

test("the cron route drains only for its secret", async () => {
  const jobs = create({ queues: [notes] });
  const cron = jobs.cron({ budget: { maxJobs: 1 } });
  await jobs.enqueueMany(notes, [{ body: "a" }, { body: "b" }]);
  expect((await cron(get("/", bearer("undefined")))).status).toBe(503);
  process.env.CRON_SECRET = "secret";
  for (const headers of [{}, bearer("wrong")]) expect((await cron(get("/", headers))).status).toBe(401);
  expect(await (await cron(get("/", bearer("secret")))).json()).toMatchObject({ acked: 1, left: 1 });
});

test.each([
  ["secret\n", 200],
  [" \n", 503],
  ["", 503],
])("the cron's secret %j gets %i", async (secret, status) => {
  const cron = create({ queues: [notes] }).cron({ secret });
  expect((await cron(get("/", bearer(secret.trim())))).status).toBe(status);
});

test("the cron route outlasts the idle timeout of Bun.serve", async () => {
  const slow = queue<null>("slow").handle(() => Bun.sleep(13_000));
  const jobs = create({ queues: [slow] });
  const cron = jobs.cron({ secret: "secret" });
  const app = new Hono().get("/", (c) => cron(c.req.raw));
  await using server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: app.fetch });
  await jobs.enqueue(slow, null);
  expect(await (await fetch(server.url, { headers: bearer("secret") })).json()).toMatchObject({ acked: 1 });
});

test("a failure is thrown before a slow response begins, and breaks it off afterwards", async () => {
  await expect(slowJson(Promise.reject(new Error("early")), 1)).rejects.toThrow("early");
  const { promise, reject } = Promise.withResolvers();
  const response = await slowJson(promise, 1);
  reject(new Error("late"));
  await expect(response.json()).rejects.toThrow("late");
});

test.each(["", "/", "/dashboard", "/dashboard/"])("the page at basePath%s finds its files", async (path) => {
  const route = dashboard({ authorize: () => true });
  const request = get(`/admin/jobs${path}`);
  const page = await route(request);
  expect(page.headers.get("content-security-policy")).toContain("frame-ancestors 'none'");
  const links = [...(await page.text()).matchAll(/(?:href|src)="(.+?)"/g)];
  const files = await Promise.all(
    links.map(([, link = ""]) => route(new Request(new URL(link, request.url)))),
  );
  expect(files.map(({ status }) => status)).toEqual([200, 200, 200]);
});

test("paths outside of basePath are not served", async () => {
  expect((await dashboard({ authorize: () => true })(get("/admin/jobsv1/queues"))).status).toBe(404);
  expect(() => dashboard({ basePath: "admin" })).toThrow("begins with one slash");
});

test("without authorize, the API needs the token", async () => {
  const route = dashboard();
  expect((await route(post())).status).toBe(503);
  process.env.EDDY_TOKEN = "secret";
  expect((await route(post())).status).toBe(401);
  expect((await route(post(bearer("secret")))).status).toBe(201);
});

test.each([
  [true, 200, 201],
  ["read", 200, 403],
  [false, 403, 403],
  [undefined, 403, 403],
  [{ user: null }, 403, 403],
  [Response.redirect(`${ORIGIN}/login`), 302, 302],
])("authorize returns %j", async (access, reading, changing) => {
  const route = dashboard({ authorize: async () => access as never });
  expect((await route(get("/admin/jobs"))).status).toBe(reading);
  expect((await route(get("/admin/jobs/v1/queues"))).status).toBe(reading);
  expect((await route(post())).status).toBe(changing);
});

test("with authorize, only a token in the options lets programs in", async () => {
  process.env.EDDY_TOKEN = "secret";
  const authorize = () => false;
  expect((await dashboard({ authorize })(post(bearer("secret")))).status).toBe(403);
  const response = await dashboard({ authorize, token: "own" })(post(bearer("own")));
  expect([response.status, response.headers.get("cache-control")]).toEqual([201, "no-store"]);
});

test.each([
  [{ "sec-fetch-site": "same-origin", origin: "https://app.example" }, 201],
  [{ origin: ORIGIN }, 201],
  [{ origin: "http://app.example", "x-forwarded-host": "app.example" }, 201],
  [{ origin: "http://a.test", "x-forwarded-host": "a.test, b.test" }, 201],
  [{ origin: "http://a.test", "x-forwarded-host": "A.test:80" }, 201],
  [{ origin: "https://a.test", host: "a.test:443" }, 201],
  [{ origin: "http://b.test", "x-forwarded-host": "a.test, b.test" }, 403],
  [{ origin: "http://a.test", "x-forwarded-host": "a.test:443" }, 403],
  [{ origin: "null", "x-forwarded-host": "" }, 403],
  [{ "sec-fetch-site": "cross-site" }, 403],
  [{ "sec-fetch-site": "same-site" }, 403],
  [{ origin: "http://localhost:4000" }, 403],
  [{ origin: "null" }, 403],
])("a signed-in user's change with %j gets %i", async (headers, status) => {
  expect((await dashboard({ authorize: () => true })(post(headers))).status).toBe(status);
});

test("the refusal of another origin names the header that a proxy has to set", async () => {
  const response = await dashboard({ authorize: () => true })(post({ origin: "http://a.test" }));
  expect(await response.text()).toContain("X-Forwarded-Host");
});

test("a stream needs a secret and its token", async () => {
  await expect(create().streamToken(notes, "1")).rejects.toThrow("Set EDDY_TOKEN");
  const jobs = create({ queues: [notes], streamSecret: "secret" });
  const { id } = await jobs.enqueue(notes, "Hello");
  const response = await jobs.stream(get(`/?token=${await jobs.streamToken(notes, id)}`));
  jobs.drainInBackground();
  expect(await response.text()).toContain("Hello");
  expect((await jobs.stream(get("/?token=wrong"))).status).toBe(401);
});

test("the API's stream needs its own token, but no login", async () => {
  process.env.EDDY_TOKEN = "secret";
  const jobs = create({ queues: [notes] });
  const route = jobs.dashboard({ authorize: () => false });
  const token = await jobs.streamToken(notes, (await jobs.enqueue(notes, "Hello")).id);
  await jobs.drain();
  expect(await (await route(get(`/v1/stream?token=${token}`))).text()).toContain("Hello");
  expect((await route(get("/v1/stream"))).status).toBe(401);
});

test("a dashboard below a path, but without basePath, names that option", async () => {
  const route = create({ queues: [notes] }).dashboard({ authorize: () => true });
  const response = await route(get("/admin/jobs"));
  expect(response.status).toBe(404);
  expect(await response.text()).toContain("basePath");
  expect(await (await route(get("/v1/queues/notes/jobs/7"))).text()).toContain("unknown-job");
});

test("if authorize returns a session, the refusal names the mistake but not the session", async () => {
  const route = dashboard({ authorize: () => ({ user: "private" }) as never });
  const text = await (await route(get("/admin/jobs"))).text();
  expect(text).toContain("authorize has to return true");
  expect(text).not.toContain("private");
});
