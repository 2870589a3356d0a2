/** `createJobs` in a process: its connection, and the ways to run jobs. */

import { afterEach, expect, test } from "bun:test";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { MemoryBroker } from "../../../adapters/memory.ts";
import { BrokerError, createJobs, jobFor, queue, TooLargeError } from "../../../runtimes/app/mod.ts";
import { Refusal } from "../../../src/http/request.ts";
import { scratchJobs } from "./scratch.ts";

const scratch = scratchJobs();
const { create } = scratch;
const kept = { keepDone: { for: 60_000 } };
const numbers = queue<number>("numbers");
const doubles = numbers.handle((job) => job.body * 2, kept);
const log = () => {};
const VERCEL = Symbol.for("@vercel/request-context");

/** Returns the work that a host like Vercel is asked to wait for. */
function hostWaits() {
  const waits: Promise<unknown>[] = [];
  Reflect.set(globalThis, VERCEL, {
    get: () => ({ waitUntil: (work: Promise<unknown>) => waits.push(work) }),
  });
  return waits;
}
afterEach(() => void Reflect.deleteProperty(globalThis, VERCEL));

test("opens nothing before its first use, and connects again after close", async () => {
  const jobs = create({ queues: [doubles] });
  jobs.cron();
  jobs.dashboard();
  await jobs.close();
  expect(readdirSync(scratch.folder)).toEqual([]);
  const { enqueue, close, drain, result } = jobs;
  const { id } = await enqueue(doubles, 21);
  await close();
  expect(await drain()).toMatchObject({ acked: 1 });
  expect((await result(doubles, id)).toFixed()).toBe("42");
});

test("close waits for enqueues that nobody awaits", async () => {
  const jobs = create({ queues: [doubles] });
  const calls = Array.from({ length: 3_500 }, (_, n) => jobs.enqueue(numbers, n));
  await jobs.close();
  expect(await Promise.all(calls)).toHaveLength(3_500);
});

test("close gives a pending result the value of a job that finishes meanwhile, and ends the other waits", async () => {
  const started = Promise.withResolvers<void>();
  const slow = queue("slow").handle(async () => {
    started.resolve();
    await Bun.sleep(100);
    return 7;
  }, kept);
  const jobs = create({ queues: [slow] });
  await jobs.start();
  const results = [slow, numbers].map(async (to) => {
    const { id } = await jobs.enqueue(to, 1);
    return jobs.result(to, id, { timeout: 3_000 }).catch((error) => error.message);
  });
  await started.promise;
  await Bun.sleep(30);
  await jobs.close();
  expect(await Promise.all(results)).toEqual([7, expect.stringContaining("the jobs were closed")]);
});

test("a result still ends with the caller's signal, and refuses one that is none", async () => {
  const jobs = create({});
  const { id } = await jobs.enqueue(numbers, 1);
  const stop = new AbortController();
  const result = jobs.result(numbers, id, { signal: stop.signal }).catch((error) => error);
  await Bun.sleep(30);
  stop.abort("enough");
  expect(await result).toBe("enough");
  await expect(jobs.result(numbers, id, { signal: 1 as never })).rejects.toThrow("signal");
});

test("an enqueue stores what its arguments were at the call", async () => {
  const [rows, files] = [queue<{ n: number }>("rows"), queue("files", { codec: "bytes" })];
  const jobs = create({});
  const [body, bytes, options] = [{ n: 1 }, new Uint8Array([1]), { id: "a", headers: { from: "a" } }];
  const many = [{ body, id: "b" }];
  const calls = [
    jobs.enqueue(rows, body, options),
    jobs.enqueueMany(rows, many),
    jobs.enqueueMany(rows, [], { whenDone: jobFor(rows, body, { id: "c" }) }),
    jobs.enqueue(files, bytes, options),
  ];
  [body.n, bytes[0], options.id, options.headers.from, many.length] = [2, 2, "z", "z", 0];
  await Promise.all(calls);
  expect(await Promise.all([..."abc"].map((id) => jobs.find(rows, id)))).toMatchObject([
    { body: '{"n":1}', headers: { from: "a" } },
    { body: '{"n":1}' },
    { body: '{"n":1}' },
  ]);
  expect((await jobs.find(files, "a"))?.body).toEqual(new Uint8Array([1]));
  await expect(jobs.enqueue(rows, undefined as never)).rejects.toMatchObject({ code: "invalid-body" });
  await jobs.close();
});

test("options keep the methods and getters that they inherit", async () => {
  const seen: number[] = [];
  class Reporter {
    onProgress({ changed }: { changed: number }) {
      seen.push(changed);
    }
  }
  class WithGetter {
    #report = Reporter.prototype.onProgress;
    get onProgress() {
      return this.#report;
    }
  }
  const derived = Object.create({ onProgress: Reporter.prototype.onProgress });
  const orders = queue("orders").workflow(async () => {});
  const jobs = create({ queues: [orders] });
  for (const options of [new Reporter(), new WithGetter(), derived]) {
    await jobs.enqueue(orders, 1, { key: "a" });
    const { changed } = await jobs.bulk("cancel", { queue: orders, key: "a" }, options);
    expect(changed).toBeGreaterThan(0);
    expect(seen.splice(0).at(-1)).toBe(changed);
  }
});

test("a handler can use the object that it belongs to", async () => {
  const first = queue<number>("first");
  const jobs = createJobs({
    queues: [first.handle((job) => jobs.enqueue(numbers, job.body, { id: "next" }))],
  });
  await jobs.enqueue(first, 7);
  await jobs.drain();
  expect(await jobs.find(numbers, "next")).toMatchObject({ body: "7" });
  await jobs.close();
});

test("wrong options are named", async () => {
  expect(() => create({ brokr: "memory:" } as never)).toThrow('"broker"');
  expect(() => create({ worker: create({ queues: [doubles] }).worker() } as never)).toThrow(
    'Unknown option "worker"',
  );
  expect(() => create({ broker: {} as never })).toThrow("a URL, or a function");
  await expect(create({ broker: "mysql://u:secret@localhost" }).enqueue(numbers, 1)).rejects.toThrow(
    /^Invalid broker for createJobs(?!.*secret)/,
  );
  await expect(create().drain()).rejects.toThrow("Pass queues");
  await expect(create().with({}).enqueue(numbers, 1)).rejects.toThrow("within your transaction");
});

test.each(["VERCEL_REGION", "AWS_LAMBDA_FUNCTION_NAME", "DENO_DEPLOYMENT_ID"])(
  "refuses a file with %s",
  async (name) => {
    process.env[name] = "set";
    await expect(create().enqueue(numbers, 1)).rejects.toThrow("lost with the instance. Set EDDY_BROKER");
    expect(readdirSync(scratch.folder)).toEqual([]);
  },
);

test("a failed background drain is logged, and the next call connects again", async () => {
  const waits = hostWaits();
  const lines: unknown[] = [];
  const jobs = create({
    queues: [doubles],
    log: (_, __, { error }) => lines.push(error),
    broker(_, { now }) {
      if (lines.length === 0) throw new Error("Not yet");
      return new MemoryBroker({ now });
    },
  });
  jobs.drainInBackground();
  await Promise.all(waits);
  expect(lines).toEqual(["Error: Not yet"]);
  expect(await jobs.enqueue(numbers, 1)).toMatchObject({ duplicate: false });
});

test("a burst of requests runs every job, within the handler's concurrency", async () => {
  const waits = hostWaits();
  const steps: string[] = [];
  const handler = async () => {
    steps.push("start");
    await Bun.sleep(3);
    steps.push("end");
  };
  const jobs = create({ queues: [numbers.handle(handler, { concurrency: 1 })] });
  for (let n = 0; n < 30; n += 1) {
    await jobs.enqueue(numbers, n);
    jobs.drainInBackground();
    await Bun.sleep(n % 5);
  }
  await Promise.all(waits);
  expect(steps.join("")).toBe("startend".repeat(30));
});

test("a slow job does not hold up the job of a later request", async () => {
  const started = Promise.withResolvers<void>();
  const finish = Promise.withResolvers<void>();
  const slow = queue("slow").handle(() => {
    started.resolve();
    return finish.promise;
  });
  const jobs = create({ queues: [slow, doubles], log });
  await jobs.enqueue(slow, 1);
  jobs.drainInBackground();
  await started.promise;
  const { id } = await jobs.enqueue(doubles, 2);
  jobs.drainInBackground();
  expect(await jobs.result(doubles, id)).toBe(4);
  finish.resolve();
});

test("a reloaded copy of Eddy shares the connection, and replaces the worker", async () => {
  const entrypoints = [join(import.meta.dir, "../../../runtimes/app/mod.ts")];
  await Bun.build({ entrypoints, outdir: scratch.folder, target: "bun" });
  const copy = await import(join(scratch.folder, "mod.js"));
  const old = copy.createJobs({ broker: "memory:", queues: [numbers.handle(() => "old", kept)], log });
  const oldWorker = await old.start();
  const jobs = create({ broker: "memory:", queues: [doubles], log });
  await jobs.start();
  await oldWorker.done;
  const { id } = await old.enqueue(numbers, 2);
  await old.close();
  expect(await jobs.result(doubles, id)).toBe(4);
  const absent = new copy.QueueAbsentError("memory", "open", "No such queue");
  expect([absent instanceof BrokerError, absent instanceof TooLargeError]).toEqual([true, false]);
  expect(new Refusal(503, "broker-failed", "The same code") instanceof BrokerError).toBe(false);
});

test("a branch on Deno Deploy runs jobs only if it is listed", async () => {
  const waits = hostWaits();
  const options = {
    queues: [doubles],
    log,
    broker: () => new MemoryBroker({ now: () => performance.now() }),
  };
  const jobs = create(options);
  const { id } = await jobs.enqueue(doubles, 1);
  process.env.DENO_TIMELINE = "git-branch/staging";
  jobs.drainInBackground();
  await Promise.all([...waits, jobs.scheduled()]);
  expect(await jobs.find(doubles, id)).toMatchObject({ state: "ready" });
  await create({ ...options, timelines: ["git-branch/staging"] }).scheduled();
  expect(await jobs.find(doubles, id)).toMatchObject({ state: "done" });
});

test("a background drain takes a run through a sleep, a signal and a child", async () => {
  const flows = queue("flows").workflow(async (run) => {
    await run.sleep("nap", 20);
    return run.invoke("double", doubles, Number(await run.waitFor("number")));
  });
  const jobs = create({ queues: [flows, doubles] });
  const { id } = await jobs.enqueue(flows, null);
  expect(await jobs.signal(flows, id, "number", 4)).toBe("delivered");
  jobs.drainInBackground();
  expect((await jobs.result(flows, id)).toFixed()).toBe("8");
});

test("warns once of each handler that gets jobs, but is not in queues", async () => {
  const logged: unknown[] = [];
  const jobs = create({ queues: [doubles], log: (level, _, fields) => logged.push([level, fields.queue]) });
  const unlisted = (name: string) => queue(name).handle(() => {});
  await jobs.enqueue(doubles, 1);
  await jobs.enqueue(queue("elsewhere"), 1);
  await jobs.enqueue(unlisted("one"), 1);
  await jobs.enqueue(unlisted("one"), 2, { id: "kept" });
  await jobs.enqueueMany(unlisted("many"), [{ body: 1 }]);
  expect(logged).toEqual([
    ["warn", "one"],
    ["warn", "many"],
  ]);
  expect(await jobs.find(queue("one"), "kept")).toMatchObject({ state: "ready" });
});

test("takes the worker's grace as a duration", () => {
  expect(create({ queues: [doubles], grace: "5s" }).worker().graceMs).toBe(5_000);
});

test("work that fails after it was given to the context's waitUntil is logged, and ends no process", async () => {
  const lines: unknown[] = [];
  const jobs = create({
    queues: [doubles],
    context: ({ waitUntil }) => waitUntil(Promise.reject(new Error("no traces"))),
    log: (level, _, { error }) => void (level === "error" && lines.push(error)),
  });
  await jobs.enqueue(doubles, 21);
  expect(await jobs.drain()).toMatchObject({ acked: 1 });
  expect(lines).toEqual(["Error: no traces"]);
});
