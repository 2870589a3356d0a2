/** A body that JSON would empty is refused on every way in. */
import { Database } from "bun:sqlite";
import { expect, test } from "bun:test";
import { MemoryBroker } from "../../../adapters/memory.ts";
import { enqueueSync } from "../../../adapters/sqlite/enqueue/enqueue_sync.ts";
import { createJobs, jobFor, queue } from "../../../runtimes/app/mod.ts";
import { createClient } from "../../../src/http/clients/client.ts";
import { every, schedules } from "../../../src/schedules/mod.ts";

function appOf(queues, options = {}) {
  const broker = new MemoryBroker({ now: () => Date.now() });
  const jobs = createJobs({ queues, broker: () => broker, log() {}, ...options });
  const drain = () => jobs.drain({ budget: { maxWait: 0 } });
  return { jobs, drain, [Symbol.asyncDispose]: () => jobs.close() };
}

class Money {
  readonly #cents = 5;
  get cents() {
    return this.#cents;
  }
}
class Point {
  x = 1;
  norm() {
    return this.x;
  }
}
class Query {
  table = "secret";
  // biome-ignore lint/suspicious/noThenProperty: a query builder runs when it is awaited
  then() {}
}

test.each([
  ["an instance of Set", new Set(["secret"])],
  ["an instance of Map", new Map([["secret", 1]])],
  ["an instance of Error", new Error("secret")],
  ["an instance of TypeError", Object.assign(new TypeError("secret"), { code: "E", details: {} })],
  ["an instance of RegExp", /secret/],
  ["an instance of Response", new Response("secret")],
  ["an instance of Money", new Money()],
  ["an instance of Buffer", Buffer.from("secret")],
  ["an instance of Uint8Array", new Uint8Array(2)],
  ["an instance of Iterator", ["secret"].values()],
  ["a promise", Promise.resolve("secret")],
  ["a promise", new Query()],
  ["a function", () => "secret"],
  ["a symbol", Symbol("secret")],
  ["NaN or Infinity", Number.NaN],
  ["NaN or Infinity", -Infinity],
  ["NaN or Infinity", { toJSON: () => Number.NaN }],
  ["an invalid Date", new Date("secret")],
])("%s is refused with its path, and without its value", async (kind, part) => {
  const work = queue("work").handle(() => {});
  await using app = appOf([work]);
  const error = await app.jobs
    .enqueue(work, { lines: [{ "secret@example.com": { to: part } }] })
    .catch((e) => e);
  expect(error.name).toBe("InvalidBodyError");
  expect(error.message).toContain(`${kind} at lines.0.[…].to`);
  expect(error.issues[0].path).toBe("lines.0.[…].to");
  expect(error.message).not.toContain("secret");
  expect(await app.drain()).toMatchObject({ jobs: 0 });
});

test("data arrives as JSON writes it", async () => {
  const bodies = [];
  const work = queue("work").handle((job) => void bodies.push(job.body));
  await using app = appOf([work]);
  const plain = { none: null, empty: {}, list: [] };
  const instances = { at: new Date(0), url: new URL("https://example.com/"), point: new Point() };
  await app.jobs.enqueue(work, { ...plain, ...instances, bare: Object.create(null), unset: undefined });
  await app.drain();
  expect(bodies).toStrictEqual([
    { ...plain, at: "1970-01-01T00:00:00.000Z", url: "https://example.com/", point: { x: 1 }, bare: {} },
  ]);
});

test.each([new Set([1]), Number.NaN])("%p is refused on every way in", async (to) => {
  const body = { to };
  const refusal = /at (jobs\.0\.body\.)?to, which JSON cannot hold/;
  const errors = [];
  const noted = async (call) => {
    try {
      await call();
    } catch (error) {
      errors.push(error.message);
    }
  };
  const work = queue("work").handle(() => {});
  const plain = queue("plain").handle((job) => noted(() => job.enqueue(work, body)));
  const runs = queue("runs").workflow(async (run) => {
    await noted(() => run.enqueue(work, body));
    await noted(() => run.invoke("child", work, body));
    await noted(() => run.continue(body));
  });
  await using app = appOf([work, plain, runs], { schedules: schedules() });
  await noted(() => app.jobs.enqueueMany(work, [{ body: 1 }, { body }]));
  await noted(() => app.jobs.enqueueMany(work, [{ body: 1 }], { whenDone: jobFor(work, body) }));
  await noted(() => app.jobs.send(runs, "a", "go", 1, { start: { body } }));
  await noted(() => app.jobs.schedules.set(every("hourly", "1h", work, body)));
  await noted(() => enqueueSync(new Database(":memory:"), work, body));
  const fetch = () => Promise.reject(new Error("The client has sent the job"));
  await noted(() => createClient({ url: "http://localhost", fetch }).enqueue(work, body));
  await using declaring = appOf([work], { schedules: schedules(every("hourly", "1h", work, body)) });
  await noted(() => declaring.jobs.start());
  for (const one of [plain, runs]) await app.jobs.enqueue(one, 0);
  expect(await app.drain()).toMatchObject({ jobs: 2, acked: 2 });
  expect(errors).toEqual(Array(11).fill(expect.stringMatching(refusal)));
});
