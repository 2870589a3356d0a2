// needs: nothing
/** Searches, groups of errors and the check for problems show the jobs that they name. */
import { expect, test } from "bun:test";
import { z } from "zod";
import { PermanentError, queue } from "../../../runtimes/app/mod.ts";
import { apiApp } from "./api_app.ts";

const HOUR_MS = 3_600_000;
const hooks = queue("hooks").handle(({ body }) => Promise.reject(new PermanentError(body)));
const idsOf = ({ jobs }) => jobs.map(({ id }) => id).sort();
const countsOf = ({ problems }) => Object.fromEntries(problems.map(({ error, count }) => [error, count]));

test("a short search finds no generated id, and a long one does", async () => {
  await using app = apiApp({ queues: [hooks] });
  const uuid = "7c1e52aa-90bd-404f-8c11-5d2e9b6a7f30";
  for (const id of [uuid, "run-0ffyaqb0k404afchtjt0w3", "order-1404"])
    await app.jobs.enqueue(hooks, "HTTP 503", { id });
  await app.jobs.enqueue(hooks, `No reply to ${uuid}`, { id: "quotes" });
  await app.jobs.enqueue(hooks, "HTTP 404", { id: "wanted" });
  await app.drain();
  expect(idsOf(await app.get("queues/hooks/dead?search=404&limit=2"))).toEqual(["order-1404", "wanted"]);
  expect(idsOf(await app.get("queues/hooks/dead?search=7c1e52aa"))).toEqual([uuid, "quotes"]);
});

test("a group's filter finds its members, and no error with a status code", async () => {
  await using app = apiApp({ queues: [hooks] });
  for (const code of ["1001", "1002", "404", "503"])
    await app.jobs.enqueue(hooks, `Request failed with ${code}`, { id: code });
  await app.drain();
  const [{ error }] = (await app.get("queues/hooks/problems")).problems;
  expect(idsOf(await app.get(`queues/hooks/dead?error=${encodeURIComponent(error)}`))).toEqual([
    "1001",
    "1002",
  ]);
});

const ORDER = z.object({ email: z.string(), items: z.array(z.object({ count: z.number() })) });
const parse = (body) => ORDER.parse(body);
const inStep = (run) => run.step("parse", () => parse(run.body));

test.each([
  [
    "failed jobs",
    queue("orders").handle(({ body }) => parse(body), { maxAttempts: 1 }),
    "queues/orders/dead",
  ],
  [
    "retrying jobs",
    queue("orders").handle(({ body }) => parse(body), { backoff: () => HOUR_MS }),
    "queues/orders/delayed",
  ],
  ["failed runs", queue("orders").workflow(inStep, { maxAttempts: 1 }), "runs"],
  ["retrying runs", queue("orders").workflow(inStep, { backoff: () => HOUR_MS }), "runs"],
])("Zod's errors of %s are grouped by their first issue", async (_, orders, list) => {
  await using app = apiApp({ queues: [orders] });
  await app.jobs.enqueue(orders, { items: [] }, { id: "no-email" });
  await app.jobs.enqueue(orders, { email: "a", items: [{}] });
  await app.jobs.enqueue(orders, { email: "a", items: [{ count: 1 }, {}] });
  await app.drain();
  const noEmail = "email: Invalid input: expected string, received undefined";
  expect(countsOf(await app.get("queues/orders/problems"))).toEqual({
    [noEmail]: 1,
    "items.….count: Invalid input: expected number, received undefined": 2,
  });
  const { jobs, runs = jobs } = await app.get(`${list}?error=${encodeURIComponent(noEmail)}`);
  expect(runs.map(({ id }) => id)).toEqual(["no-email"]);
});

test("a run names Zod's first issue, even if the stored error ends within that issue", async () => {
  const fields = Object.fromEntries([..."abcdefghij"].map((name) => [name, z.literal("x")]));
  const either = z.union([z.object(fields), z.null()]);
  const orders = queue("orders").workflow((run) => run.step("parse", () => either.parse(run.body)), {
    maxAttempts: 1,
  });
  await using app = apiApp({ queues: [orders] });
  await app.jobs.enqueue(orders, {});
  await app.drain();
  expect((await app.get("runs")).runs).toMatchObject([{ error: 'a: Invalid input: expected "x"' }]);
});

test("the problems include dead letters behind 200 of another error", async () => {
  await using app = apiApp({ queues: [hooks] });
  await app.jobs.enqueueMany(hooks, Array(100).fill({ body: "No address" }));
  await app.jobs.enqueueMany(hooks, Array(200).fill({ body: "No quota" }));
  await app.drain();
  const checked = await app.get("queues/hooks/problems");
  expect(Object.values(countsOf(checked))).toEqual([200, 100]);
  expect(checked.unchecked).toEqual([]);
});

test("many reminders are no problem, and hide no retry", async () => {
  const mails = queue("mails").handle(() => Promise.reject(new Error("No server")), {
    backoff: () => 2 * HOUR_MS,
  });
  await using app = apiApp({ queues: [mails] });
  for (let n = 0; n < 250; n += 1) await app.jobs.enqueue(mails, n, { delay: HOUR_MS });
  expect(await app.get("queues/mails/problems")).toMatchObject({ problems: [], unchecked: [] });
  await app.jobs.enqueueMany(mails, Array(5).fill({ body: null }));
  await app.drain();
  expect(countsOf(await app.get("queues/mails/problems"))).toEqual({ "Error: No server": 5 });
});
