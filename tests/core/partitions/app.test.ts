/** An app with partitions, on SQLite files. */
import { describe, expect, test } from "bun:test";
import { mkdirSync } from "node:fs";
import { type Jobs, type JobsOptions, type Partition, queue } from "../../../runtimes/app/mod.ts";
import { every, schedules } from "../../../src/schedules/mod.ts";
import { scratchJobs } from "../../hosts/app/scratch.ts";
import { eventually } from "../../support/eventually.ts";

const scratch = scratchJobs();
const log = () => {};
const mails = queue<number>("mails").handle((job) => job.body, { keepDone: { for: 60_000 } });
const file = (name: string) => `sqlite:${scratch.folder}/${name}.sqlite`;
const files = (...names: string[]) => Object.fromEntries(names.map((name) => [name, file(name)]));
/** Each key is the name of its partition. */
const app = (partitions: JobsOptions["partitions"], more: JobsOptions = {}) =>
  scratch.create({ queues: [mails], log, partitions, place: (key) => key, ...more });
const fill = (jobs: Jobs, count: number) =>
  Promise.all(jobs.partitions.map((one) => one.enqueueMany(mails, Array(count).fill({ body: 1 }))));

test("an app without partitions has one, for every key", async () => {
  const jobs = scratch.create({ queues: [mails] });
  const { id } = await jobs.for("acme").enqueue(mails, 1);
  expect((await jobs.find(mails, id))?.state).toBe("ready");
  expect(await Promise.all(jobs.partitions.map((one) => one.find(mails, id)))).toMatchObject([{ id }]);
});

test("a producer's methods need a key", async () => {
  const jobs = app(files("a", "b"), { streamSecret: "secret" });
  const message = "Call this method on jobs.for(key)";
  await expect(jobs.enqueue(mails, 1)).rejects.toThrow(message);
  await expect(jobs.find(mails, "1")).rejects.toThrow(message);
  await expect(jobs.list()).rejects.toThrow(message);
  await expect(jobs.streamToken(mails, "1")).rejects.toThrow(message);
});

test("a key's partition lists and changes only runs that a key or a tag selects", async () => {
  const orders = queue("orders").workflow(() => {});
  const jobs = scratch.create({ queues: [orders], partitions: files("a") });
  for (const key of ["ada", "bob"]) await jobs.for(key).enqueue(orders, null, { id: key, key, tags: [key] });
  const ada = jobs.for("ada");
  await expect(ada.list()).rejects.toThrow("Add the filter key or tag");
  await expect(ada.bulk("cancel", { state: "ready" })).rejects.toThrow("Add the filter key or tag");
  expect((await ada.list({ tag: "ada" })).runs).toMatchObject([{ id: "ada" }]);
  await ada.bulk("cancel", { key: "ada" });
  await jobs.drain();
  expect((await jobs.partitions[0]!.list({ state: "done" })).runs).toMatchObject([{ id: "bob" }]);
});

test("a missing variable fails its partition, and does not lead to the default broker", async () => {
  await app(files("a", "b")).for("a").enqueue(mails, 1);
  const jobs = app({ a: file("a"), b: undefined });
  await expect(jobs.for("b").enqueue(mails, 1)).rejects.toThrow("Partition b has no broker");
  expect(await jobs.for("a").enqueue(mails, 1)).toMatchObject({ duplicate: false });
});

test("a first partition without a broker keeps back neither the dashboard nor a new partition", async () => {
  await app(files("a", "b")).for("a").enqueue(mails, 1);
  const jobs = app({ a: undefined, ...files("b", "c") }, { hashed: ["a", "b"] });
  const route = jobs.dashboard({ authorize: () => true });
  for (const path of ["/", "/openapi.json", "/v1/access", "/v1/partitions", "/partitions/c/v1/queues"])
    expect([path, (await route(new Request(`http://localhost${path}`))).status]).toEqual([path, 200]);
});

test("close waits for enqueues that nobody awaits", async () => {
  const jobs = app(files("a", "b"));
  const calls = ["a", "b", "a"].map((key) => jobs.for(key).enqueue(mails, 1));
  await jobs.close();
  expect(await Promise.all(calls)).toHaveLength(3);
  expect(await jobs.drain()).toMatchObject({ acked: 3 });
});

describe("a process with another list", () => {
  test.each<[string, () => JobsOptions["partitions"], string]>([
    ["one more", () => files("a", "b", "c"), 'pass hashed: ["a","b"]'],
    ["one less", () => files("a"), "belongs to the list a, b, but this process hashes keys over a."],
    ["another order", () => files("b", "a"), "belongs to the list a, b"],
    ["swapped stores", () => ({ a: file("b"), b: file("a") }), "is also that of partition"],
  ])("is refused: %s", async (_, partitions, message) => {
    await app(files("a", "b")).for("b").enqueue(mails, 1);
    const jobs = app(partitions());
    for (const one of jobs.partitions) await expect(one.enqueue(mails, 1)).rejects.toThrow(message);
    await expect(jobs.drain()).rejects.toThrow(message);
    await expect(jobs.start()).rejects.toThrow(message);
    expect(await app(files("a", "b")).drain()).toMatchObject({ acked: 1 });
  });

  test("leaves no mark on the new store", async () => {
    await app(files("a", "b")).for("b").enqueue(mails, 1);
    await expect(
      app(files("a", "b", "c"))
        .for("c")
        .enqueue(mails, 1),
    ).rejects.toThrow("belongs to the list");
    const jobs = app(files("a", "b", "c"), { hashed: ["a", "b"] });
    await fill(jobs, 1);
    expect(await jobs.drain()).toMatchObject({ acked: 4 });
  });

  test("is refused if two partitions have one store", async () => {
    await expect(fill(app({ a: file("a"), b: file("a") }), 1)).rejects.toThrow(
      "Give each partition its own broker",
    );
  });
});

test("a list that was refused at its first use does not keep out the corrected one", async () => {
  await expect(
    app({ a: file("b"), b: file("b") })
      .for("a")
      .enqueue(mails, 1),
  ).rejects.toThrow("its own broker");
  expect(await fill(app(files("a", "b")), 1)).toHaveLength(2);
});

test("an error at the first use names the partition that is down", async () => {
  const jobs = app({ a: file("a"), b: file("missing/b") });
  await expect(jobs.for("a").enqueue(mails, 1)).rejects.toThrow(
    "The first use of partition a needs partition b",
  );
});

test.each(["ready", "done"] as const)("a store with jobs that are %s keeps its keys", async (state) => {
  const before = scratch.create({ queues: [mails], broker: file("a") });
  await before.enqueue(mails, 1, { id: "old" });
  if (state === "done") await before.drain();
  await expect(app(files("a", "b")).for("b").enqueue(mails, 1)).rejects.toThrow('Pass hashed: ["a"]');
  const jobs = scratch.create({ partitions: files("a", "b"), hashed: ["a"] });
  expect((await jobs.for("acme").find(mails, "old"))?.state).toBe(state);
});

describe("a drain", () => {
  test("adds up all partitions, and names them in events", async () => {
    const heard: unknown[] = [];
    const jobs = app(files("a", "b"), {
      on: (event) => event.type === "started" && heard.push(event.partition),
    });
    await fill(jobs, 2);
    await jobs.for("b").enqueue(mails, 1, { delay: "1h" });
    expect(await jobs.drain()).toMatchObject({ acked: 4, stopped: "empty", left: 1, leftDelayed: 1 });
    expect(heard.sort()).toEqual(["a", "a", "b", "b"]);
  });

  test("has one budget", async () => {
    const jobs = app(files("a", "b", "c"));
    await fill(jobs, 4);
    expect(await jobs.drain({ budget: { maxJobs: 6 } })).toMatchObject({
      acked: 6,
      stopped: "jobs",
      left: null,
    });
    expect(await jobs.drain({ budget: { maxJobs: 60 } })).toMatchObject({
      acked: 6,
      stopped: "empty",
      left: 0,
    });
  });

  test("needs no requests for stores in the process", async () => {
    const jobs = app(files("a", "b"));
    await fill(jobs, 1);
    expect(await jobs.drain({ budget: { maxRequests: 5 } })).toMatchObject({ acked: 2, stopped: "empty" });
  });

  test("gives every partition a turn beside a long backlog", async () => {
    const jobs = app(files("a", "b"));
    await fill(jobs, 100);
    const served = new Set<unknown>();
    const on: JobsOptions["on"] = (event) => event.type === "started" && served.add(event.partition);
    for (let n = 0; n < 60 && served.size < 2; n++) await jobs.drain({ budget: { maxJobs: 1 }, on });
    expect([...served].sort()).toEqual(["a", "b"]);
  });

  test("does not fail a job for the time that earlier partitions have used", async () => {
    let runs = 0;
    const slow = queue("slow").handle(
      async ({ signal }) => {
        runs += 1;
        await Bun.sleep(runs === 1 ? 700 : 0);
        if (runs === 2) await new Promise((resolve) => signal.addEventListener("abort", resolve));
        signal.throwIfAborted();
      },
      { maxAttempts: 1 },
    );
    const jobs = app(files("a", "b"), { queues: [slow] });
    for (const one of jobs.partitions) await one.enqueue(slow, 1);
    const first = await jobs.drain({ budget: { maxTime: 1_500, maxJobs: 10 } });
    expect(first).toMatchObject({ dead: 0, retried: 0, stopped: "time" });
  });
});

test("declared schedules run in the first partition only", async () => {
  const jobs = app(files("b", "a"), { schedules: schedules(every("tick", "1h", mails, 1)) });
  await jobs.drain();
  const route = jobs.dashboard({ authorize: () => true });
  const namesIn = async ({ name }: Partition) => {
    const reply = await (
      await route(new Request(`http://localhost/partitions/${name}/v1/queues/mails/schedules`))
    ).json();
    return reply.schedules.map((one: { name: string }) => one.name);
  };
  expect(await Promise.all(jobs.partitions.map(namesIn))).toEqual([["tick"], []]);
});

test("a worker begins a partition that was down at its start", async () => {
  await fill(app(files("a", "b")), 1);
  const jobs = app({ a: file("a"), b: `sqlite:${scratch.folder}/later/b.sqlite` });
  const worker = await jobs.start();
  expect(worker.stats().map(({ partition }) => partition)).toEqual(["a"]);
  mkdirSync(`${scratch.folder}/later`);
  const { id } = await jobs.for("b").enqueue(mails, 7);
  expect(await jobs.for("b").result(mails, id)).toBe(7);
  await eventually(worker.stats, (all) => all.length === 2);
  await jobs.close();
  expect(await worker.done).toBeUndefined();
}, 30_000);

describe("the HTTP API", () => {
  const headers = { authorization: "Bearer secret" };
  const serve = (jobs: Jobs) => {
    const route = jobs.dashboard({ basePath: "/admin", token: "secret" });
    return async (path: string, init: RequestInit = { headers }) => {
      const response = await route(new Request(`http://localhost/admin${path}`, init));
      return { status: response.status, ...(await response.json()) };
    };
  };

  test("takes the partition from the path", async () => {
    const jobs = app(files("a", "b"), { place: (key) => (key === "Zoë & Co/1" ? "b" : "a") });
    const ask = serve(jobs);
    const scope = `/for/${encodeURIComponent("Zoë & Co/1")}`;
    const { id } = await ask(`${scope}/v1/queues/mails/jobs`, { headers, method: "POST", body: "1" });
    expect(await ask(`${scope}/v1/partitions`)).toEqual({ status: 200, partitions: ["b"] });
    expect(await ask(`/partitions/b/v1/queues/mails/jobs/${id}`)).toMatchObject({ state: "ready" });
    expect(await ask(`/partitions/a/v1/queues/mails/jobs/${id}`)).toMatchObject({ status: 404 });
    expect((await ask("/partitions/b/v1/queues")).queues).toMatchObject([{ queue: "mails" }]);
    expect(await ask("/v1/queues")).toMatchObject({
      status: 400,
      code: "partition-required",
      partitions: ["a", "b"],
    });
    for (const wrong of ["/partitions/c", "/for/%E0"])
      expect(await ask(`${wrong}/v1/queues`)).toMatchObject({ status: 404, code: "unknown-partition" });
  });

  test("refuses a key before a path that covers other keys too", async () => {
    const jobs = app(files("a", "b"));
    await fill(jobs, 1);
    const ask = serve(jobs);
    const refusal = { status: 400, code: "partition-required", partitions: ["b"] };
    const init = { headers, method: "POST", body: '{"states":["ready"]}' };
    for (const path of ["queues/mails/clear", "queues/mails/pause", "runs/cancel"])
      expect(await ask(`/for/b/v1/${path}`, init)).toMatchObject(refusal);
    for (const path of ["/", "/v1/runs", "/v1/queues/mails/ready"])
      expect(await ask(`/for/b${path}`)).toMatchObject(refusal);
    expect(await jobs.drain()).toMatchObject({ acked: 2 });
  });

  test("names no partition without a token", async () => {
    const ask = serve(app(files("alpha", "beta")));
    for (const path of [
      "/v1/partitions",
      "/v1/queues",
      "/partitions/c/v1/queues",
      "/partitions/beta/metrics",
    ])
      expect(await ask(path, {})).toEqual({ status: 401, code: "unauthorized", error: expect.any(String) });
    expect(await ask("/health", {})).toEqual({ status: "ok" });
  });

  test("refuses another list", async () => {
    await fill(app(files("a", "b")), 1);
    const ask = serve(app(files("a")));
    expect(await ask("/for/a/v1/queues/mails/jobs/1")).toMatchObject({ status: 503, code: "not-configured" });
    expect((await ask("/health")).status).not.toBe("ok");
  });

  test("a stream token opens only the job of its own partition", async () => {
    const jobs = app(files("a", "b"), { streamSecret: "secret" });
    await jobs.for("a").enqueue(mails, 111, { id: "same" });
    await jobs.for("b").enqueue(mails, 222, { id: "same" });
    await jobs.drain();
    const route = jobs.dashboard({ token: "secret" });
    const made = await serve(jobs)("/for/b/v1/queues/mails/jobs/same/stream-token", {
      headers,
      method: "POST",
    });
    for (const token of [made.token, await jobs.for("b").streamToken(mails, "same")]) {
      for (const respond of [jobs.stream, jobs.for("a").stream, route]) {
        const response = await respond(new Request(`http://localhost/partitions/a/v1/stream?token=${token}`));
        expect(await response.text()).toContain("data: 222");
      }
      const odd = await jobs.stream(new Request(`http://localhost/live?from=/home?tab=1&token=${token}`));
      expect(await odd.text()).toContain("data: 222");
      const escaped = await route(new Request(`http://localhost/partitions/a/v1/%73tream?token=${token}`));
      expect(escaped.status).toBe(401);
    }
  });

  test("a stream token of an unknown partition, or of none, opens nothing", async () => {
    const options = { streamSecret: "secret" };
    const jobs = app(files("a", "b"), options);
    const plain = scratch.create({ queues: [mails], ...options });
    const foreign = await app(files("c", "d"), options).for("c").streamToken(mails, "same");
    for (const [target, token] of [
      [jobs, foreign],
      [jobs, await plain.streamToken(mails, "same")],
      [plain, foreign],
    ] as const) {
      const init = { method: "HEAD", headers: { "x-eddy-partition": "c" } };
      for (const respond of [target.stream, target.dashboard({ token: "secret" })])
        expect((await respond(new Request(`http://localhost/v1/stream?token=${token}`, init))).status).toBe(
          401,
        );
    }
  });
});
