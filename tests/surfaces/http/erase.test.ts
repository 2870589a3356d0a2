/** `POST /v1/erase`, and the client's `erase`. */
import { describe, expect, test } from "bun:test";
import { createJobs, PermanentError, queue } from "../../../runtimes/app/mod.ts";
import { createInvocationApp } from "../../../src/http/app.ts";
import { createClient } from "../../../src/http/clients/client.ts";
import { DrainLock } from "../../../src/http/routes/drain.ts";
import { until } from "../../support/until.ts";
import { scratch } from "../cli/process.ts";
import { expectRefusal, memoryBroker, openApp, platform, post } from "./fixture.ts";

const token = "a-token-for-this-test";
const readToken = "a-token-for-readers";
process.env.EDDY_HTTP_READ_TOKEN = readToken;

const mails = queue("mails").handle((job) => job.body, { keepDone: { for: "1h" } });
const orders = queue("orders").workflow(async (run) => {
  await run.step("charge", () => {}, { undo: () => Promise.reject(new PermanentError("No refund")) });
  throw new PermanentError("Sold out");
});

const APPS = {
  "one broker": { scope: "", options: () => ({ broker: () => memoryBroker() }) },
  partitions: {
    scope: "/partitions/b",
    options: () => ({ partitions: { a: () => memoryBroker(), b: () => memoryBroker() }, place: () => "b" }),
  },
};

describe.each(Object.keys(APPS))("with %s", (kind) => {
  const { scope, options } = APPS[kind];

  /** Two customers have a sent and a delayed mail each. */
  async function serve() {
    const jobs = createJobs({ queues: [mails, orders], log() {}, ...options() });
    const route = jobs.dashboard({ token });
    const url = `http://localhost${scope}`;
    const drain = () => jobs.drain({ budget: { maxWait: 0 } });
    for (const key of ["acme", "bolt"]) {
      await jobs.for(key).enqueue(mails, 1, { id: `${key}-sent` });
      await jobs.for(key).enqueue(mails, 2, { id: `${key}-later`, delay: "1d" });
    }
    await drain();
    const stateOf = async (key, id) => (await jobs.for(key).find(mails, `${key}-${id}`))?.state;
    return {
      jobs,
      drain,
      client: createClient({ url, token, fetch: async (...request) => route(new Request(...request)) }),
      statesOf: async (key) => [await stateOf(key, "sent"), await stateOf(key, "later")],
      send(path, body, secret = token, method = "POST") {
        const headers = { authorization: `Bearer ${secret}` };
        return route(new Request(`http://localhost${path}`, { method, headers, body: JSON.stringify(body) }));
      },
      [Symbol.asyncDispose]: () => jobs.close(),
    };
  }

  test("the client erases one key, and reports its progress", async () => {
    await using app = await serve();
    const pages = [];
    const result = await app.client.erase({ key: "acme" }, { onProgress: (page) => pages.push(page) });
    expect(result).toEqual({ changed: 2, refused: [] });
    expect(pages.at(-1)).toEqual(result);
    expect(await app.statesOf("acme")).toEqual([undefined, undefined]);
    expect(await app.statesOf("bolt")).toEqual(["done", "delayed"]);
  });

  test("a run whose undo has failed is named, and the erase is incomplete", async () => {
    await using app = await serve();
    await app.jobs.for("acme").enqueue(orders, null, { id: "order" });
    await app.drain();
    expect(await app.client.erase({ key: "acme" })).toEqual({
      changed: 2,
      refused: [{ queue: "orders", id: "order", reason: expect.stringContaining("undo") }],
      isIncomplete: true,
    });
  });

  test("a stranger, a reader, a stream's token and a customer's path erase nothing", async () => {
    await using app = await serve();
    const [path, body] = [`${scope}/v1/erase`, { key: "acme" }];
    const signed = await app.send("/for/acme/v1/queues/mails/jobs/acme-later/stream-token");
    const { token: ofStream } = await signed.json();
    expect(ofStream).toBeString();
    expect((await app.send(path, body, "wrong")).status).toBe(401);
    expect((await app.send(path, body, ofStream)).status).toBe(401);
    expect((await app.send(path, body, readToken)).status).toBe(403);
    expect((await app.send(path, undefined, token, "GET")).status).toBe(405);
    for (const customer of ["acme", "bolt"])
      expect((await app.send(`/for/${customer}/v1/erase`, body)).status).toBe(scope ? 400 : 404);
    expect(await app.statesOf("acme")).toEqual(["done", "delayed"]);
  });

  test("a request without a key, or with a further filter, erases nothing", async () => {
    await using app = await serve();
    for (const body of [{}, { key: "" }, { key: "acme", queue: "orders" }, { key: "acme", cursor: "next" }]) {
      const response = await app.send(`${scope}/v1/erase`, body);
      expect(await response.json()).toMatchObject({ code: "invalid-option" });
    }
    await expect(app.client.erase({ key: undefined })).rejects.toThrow("Invalid key: it is undefined");
    expect(await app.statesOf("acme")).toEqual(["done", "delayed"]);
  });
});

test("it reaches an alert that another app handles, in a queue that its own cancel creates", async () => {
  const alerts = queue("alerts");
  const waits = queue("waits").workflow((run) => run.waitFor("go"), { onFailure: alerts });
  await using folder = await scratch();
  const jobs = createJobs({ broker: `sqlite:${folder.file("jobs.db")}`, queues: [waits], log() {} });
  await using _ = { [Symbol.asyncDispose]: () => jobs.close() };
  const route = jobs.dashboard({ token });
  const fetch = async (...request) => route(new Request(...request));
  const client = createClient({ url: "http://localhost", token, fetch });
  await jobs.start();
  await jobs.enqueue(waits, "secret", { key: "acme" });
  await until("the run waits", async () => (await jobs.counts(waits)).delayed === 1);
  expect(await client.erase({ key: "acme" })).toMatchObject({ isIncomplete: true });
  expect(await client.erase({ key: "acme" })).toEqual({ changed: 1, refused: [] });
  expect((await jobs.counts(alerts)).ready).toBe(0);
});

test("a Worker erases in its queues and those of their onFailure, and not in another app's", async () => {
  const [alerts, foreign] = [queue("alerts"), queue("foreign")];
  const fails = queue("fails").handle((job) => job.deadLetter("No"), { onFailure: alerts });
  const broker = memoryBroker();
  const jobs = createJobs({ broker: () => broker, queues: [fails], log() {} });
  await using _ = { [Symbol.asyncDispose]: () => jobs.close() };
  for (const one of [fails, foreign]) await jobs.enqueue(one, 1, { key: "acme" });
  await jobs.drain();
  expect((await jobs.counts(alerts)).ready).toBe(1);
  const shared = { searches: {}, drainLock: new DrainLock() };
  const app = createInvocationApp({ broker, platform, definition: jobs.worker(), token }, shared, () => {});
  const { json } = await post(app, "/v1/erase", '{"key":"acme"}', { authorization: `Bearer ${token}` });
  expect(json).toEqual({ changed: 2, refused: [] });
  expect((await jobs.counts(alerts)).ready).toBe(0);
  expect((await jobs.counts(foreign)).ready).toBe(1);
});

test("a basic broker refuses it by name", async () => {
  const broker = Object.assign(memoryBroker(), { capabilities: new Set() });
  const answer = await post(openApp({ broker }), "/v1/erase", '{"key":"acme"}');
  expectRefusal(answer, 501, "not-supported");
  expect(answer.json.error).toContain("does not support erase");
});
