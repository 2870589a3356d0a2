// needs: redis, nats
/** The promises about claims, leases and late ends. These tests check order, and no times. */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { once } from "node:events";
import { NatsBroker } from "../../adapters/nats/mod.ts";
import { createJobs, PermanentError, queue } from "../../runtimes/app/mod.ts";
import { startRedisOverHttp } from "../support/gateway.ts";
import { startNats } from "../support/nats_server.ts";
import { sized } from "../support/sized.ts";
import { TcpLink } from "../support/tcp_link.ts";
import { until } from "../support/until.ts";

setDefaultTimeout(240_000);

const SERVERS = {
  async Redis() {
    const { gateway, connect, stop } = await startRedisOverHttp();
    return { url: gateway.url, connect, stop };
  },
  async NATS() {
    const server = await startNats();
    return { url: server.url, connect: (options) => new NatsBroker(options), stop: () => server.stop() };
  },
};
const KEPT = { keepDone: { for: "1h" } };
const SHORT_LEASE = { ...KEPT, lease: "6s", concurrency: 1, pollMs: { max: 500 } };

const aborted = (signal) => until("the signal aborts", () => signal.aborted);
const numbered = (length) => Array.from({ length }, (_, body) => ({ id: `${body}`, body }));
const resultOf = (jobs, work, id = "0") => jobs.result(work, id, { timeout: "90s" });
const reaches = (jobs, work, state) =>
  until(`the job is ${state}`, async () => (await jobs.find(work, "0"))?.state === state);

describe.each(Object.entries(SERVERS))("%s", (_, start) => {
  let server = null;
  beforeAll(async () => {
    server = await start();
  });
  afterAll(() => server.stop());

  /** Returns an app with its own link to the broker, and with the events and errors that it has reported. */
  async function app(queues, more = {}) {
    const { port } = new URL(server.url);
    const link = await TcpLink.start(() => Number(port));
    const [events, errors] = [[], []];
    const jobs = createJobs({
      queues,
      broker: () => server.connect({ url: server.url.replace(port, link.port) }),
      on: (event) => void events.push(event),
      onError: (error) => void errors.push(error.name),
      log() {},
      grace: 0,
      ...more,
    });
    const all = (type) => events.filter((event) => event.type === type);
    return {
      jobs,
      link,
      all,
      asked: () => all("claimed").map(({ asked }) => asked),
      begin: (count = 1) => jobs.enqueueMany(queues[0], numbered(count)).then(() => jobs.start()),
      emits: (type) => until(`the worker emits ${type}`, () => all(type).length > 0),
      reportsLateSuccess: () => until("onError is called", () => errors.includes("LateSuccessError")),
      [Symbol.asyncDispose]: () => jobs.close().finally(() => link.stop()),
    };
  }

  describe("claims", () => {
    test.each([
      [16, {}],
      [32, { prefetch: { auto: 32 } }],
    ])("grow in steps up to %p quick jobs, and shrink for slow jobs", async (most, options) => {
      let isSlow = false;
      // Each quick job replaces itself, so the backlog lasts however long the claims take to grow.
      const handle = (job) => (isSlow ? Bun.sleep(500) : job.enqueue(work, null));
      const work = queue(`auto-${most}`).handle(handle, { ...options, concurrency: 1 });
      await using worker = await app([work]);
      await worker.begin(5 * most);
      await until("claims have grown", () => worker.asked().filter((size) => size >= most).length > 2);
      isSlow = true;
      const sizes = worker.asked();
      expect(sizes.filter((size, n) => size > Math.min(most, 2 ** Math.floor(n / 2)))).toEqual([]);
      await until("claims have shrunk", () => worker.asked().includes(1, sizes.length));
      expect((await worker.jobs.counts(work)).ready).toBeGreaterThan(most);
    });

    const rate = { jobs: 1_000, per: "1s" };
    test.each([
      ["prefetch", 5, { prefetch: 5 }],
      ["concurrency", 3, { prefetch: 2, concurrency: 3 }],
      ["maxAttempts", 1, { maxAttempts: 1 }],
      ["running", 1, { limits: { running: 100 } }],
      ["rate", 1, { limits: { rate } }],
      ["perKey", 1, { limits: { perKey: { rate } }, keyOptional: true }],
      ["batchSize", 3, { batchSize: 3 }],
    ])("with %s, start at %p and do not grow", async (name, size, options) => {
      const method = options.batchSize ? "handleBatch" : "handle";
      await using worker = await app([queue(name)[method](() => {}, { concurrency: 1, ...options })]);
      await worker.begin(5 * size);
      await until("all have run", () => worker.all("finished").length >= 5 * size);
      expect([worker.asked()[0], Math.max(...worker.asked())]).toEqual([size, size]);
    });
  });

  test("a result is sent while the next job runs, without waiting for a renewal", async () => {
    const handle = (job) => (job.id === "0" ? undefined : once(job.signal, "abort"));
    const work = queue("prompt").handle(handle, {
      ...KEPT,
      concurrency: 1,
      prefetch: 3,
      claimAhead: false,
      lease: "1h",
    });
    await using worker = await app([work]);
    await worker.begin(3);
    await reaches(worker.jobs, work, "done");
    expect(worker.all("finished")).toHaveLength(1);
  });

  test("a batch that retries some jobs after an abort has done the others", async () => {
    const seen = [];
    const work = queue("retried").handleBatch(
      async (batch) => {
        seen.push(batch.map(({ id }) => id));
        await aborted(batch[1].signal);
        batch[1].retry({ delay: 0 });
      },
      { ...KEPT, batchSize: 2, wait: "10s" },
    );
    await using first = await app([work], { abortWaitMs: 60_000, settleWaitMs: 60_000 });
    await using second = await app([queue("retried").handle(({ id }) => seen.push([id]), KEPT)]);
    await first.begin(2);
    await until("the batch runs", () => seen.length > 0);
    await first.jobs.close();
    await second.jobs.start();
    for (const id of ["0", "1"]) await resultOf(second.jobs, work, id);
    expect(seen).toEqual([["0", "1"], ["1"]]);
  });

  test.each([
    ["never read", 2],
    ["has read", 1],
  ])("a handler that outlasts a stop and %s its signal is followed by attempt %p", async (how, attempt) => {
    const work = queue(`outlasts-${attempt}`);
    const hang = (job) => new Promise(() => how === "has read" && job.signal);
    await using first = await app([work.handle(hang, { lease: "1h" })], {
      abortWaitMs: 50,
      settleWaitMs: 60_000,
    });
    await using second = await app([work.handle((job) => job.attempt, KEPT)]);
    await first.begin();
    await first.emits("started");
    await first.jobs.close();
    await reaches(second.jobs, work, "delayed");
    await second.jobs.runNow(work, "0");
    await second.jobs.start();
    expect(await resultOf(second.jobs, work)).toBe(attempt);
  });

  test("metrics have no body or token, even if a handler's error has the body", async () => {
    const work = queue("measured").handle((job) => Promise.reject(new PermanentError(job.body)));
    await using worker = await app([work]);
    await worker.jobs.enqueue(work, "private-body", { id: "0" });
    await worker.jobs.start();
    await reaches(worker.jobs, work, "dead");
    const token = "private-token-of-the-dashboard";
    const request = new Request("http://127.0.0.1/metrics", {
      headers: { authorization: `Bearer ${token}` },
    });
    const metrics = await (await worker.jobs.dashboard({ token })(request)).text();
    expect(metrics).toContain('queue="measured"');
    expect(metrics).not.toMatch(/private|test-token/);
  });

  describe("leases", () => {
    /** Cuts a worker off until it has lost its lease. */
    function loseLease(worker) {
      worker.link.cut();
      return worker.emits("lost");
    }

    test.concurrent.each(["step", "signal"])(
      "a late success is discarded if it has used a %s",
      async (kind) => {
        let calls = 0;
        const act = async () => {
          const call = ++calls;
          if (call === 1) await loseLease(worker).then(() => worker.link.mend());
          return call;
        };
        const work =
          kind === "step"
            ? queue(kind).workflow((run) => run.step("a", act), SHORT_LEASE)
            : queue(kind).handle((job) => job.signal.aborted || act(), SHORT_LEASE);
        await using worker = await app([work]);
        await using reader = await app([work]);
        await worker.begin();
        expect(await resultOf(reader.jobs, work)).toBe(2);
      },
    );

    // Each case waits for a lease or two, so the rest is for a release.
    if (sized(true, false)) return;

    test.concurrent("renewals keep a running job, and a job of a fixed prefetch, beyond the lease", async () => {
      const renewed = () => until("a lease has passed", () => first.all("renewed").length > 3);
      const work = queue("renewed");
      await using first = await app([
        work.handle((job) => renewed().then(() => job.attempt), { ...SHORT_LEASE, prefetch: 2 }),
      ]);
      await using second = await app([work.handle(() => "taken", SHORT_LEASE)]);
      await first.begin(2);
      await first.emits("started");
      await second.jobs.start();
      for (const id of ["0", "1"]) expect(await resultOf(second.jobs, work, id)).toBe(1);
    });

    test.concurrent("with a silent broker, requests time out, and the abort costs an attempt", async () => {
      const work = queue("silent");
      const abort = Promise.withResolvers();
      const hold = ({ signal }) => {
        first.link.silence();
        return aborted(signal).then(abort.resolve, abort.reject);
      };
      await using first = await app([work.handle(hold, SHORT_LEASE)]);
      await using second = await app([work.handle((job) => job.attempt, SHORT_LEASE)]);
      await first.begin();
      await abort.promise;
      const isAfterFifthOfLease = ({ error }) => error.message.includes("1200 ms");
      await until("a request has timed out", () => first.all("brokerError").some(isAfterFifthOfLease));
      first.link.cut();
      await second.jobs.start();
      expect(await resultOf(second.jobs, work)).toBe(2);
    });

    test.concurrent.each([
      [1, 3, []],
      [2, 3, [3]],
      [2, 4, [3]],
    ])(
      "if attempt %p of %p loses its lease and the others throw, %j run alone",
      async (lost, maxAttempts, alone) => {
        const [work, other] = ["suspect", "other"].map((name) => queue(`${name}-${lost}-${maxAttempts}`));
        const fail = ({ attempt }) =>
          attempt === lost ? loseLease(first) : Promise.reject(new Error("Again"));
        const options = { ...SHORT_LEASE, maxAttempts, backoff: () => 0 };
        await using first = await app([work.handle(fail, options)]);
        await first.begin();
        await first.emits("lost");
        let [started, ended] = [0, 0];
        const ranAlone = [];
        const suspect = async ({ attempt }) => {
          const endedBefore = ended;
          if (alone.includes(attempt)) await Bun.sleep(300);
          else await until("another job runs", () => started > endedBefore).catch(() => {});
          if (started === endedBefore) ranAlone.push(attempt);
          throw new Error("Again");
        };
        const endless = async (job) => {
          started += 1;
          await Bun.sleep(100);
          await job.enqueue(other, null);
          ended += 1;
        };
        await using second = await app([other.handle(endless), work.handle(suspect, options)]);
        await second.begin(2);
        await reaches(second.jobs, work, "dead");
        expect(ranAlone).toEqual(alone);
      },
    );

    test.concurrent("another queue gets a turn between two attempts that run alone", async () => {
      const [work, other] = [queue("suspects"), queue("neighbour")];
      const options = { ...SHORT_LEASE, maxAttempts: 2, concurrency: 3, prefetch: 3 };
      await using first = await app([work.handle(() => new Promise(() => {}), options)], { abortWaitMs: 50 });
      await first.begin(3);
      await until("all have started", () => first.all("started").length === 3);
      await loseLease(first);
      const order = [];
      const suspect = async () => {
        if (order.length === 0) await second.jobs.enqueue(other, null);
        order.push("begins");
        await Bun.sleep(1_500);
        order.push("ends");
      };
      await using second = await app([
        work.handle(suspect, options),
        other.handle(() => order.push("other")),
      ]);
      await second.jobs.start();
      await until("all have run", () => order.length === 7);
      expect(order.join(" ")).toMatch(/^(begins ends )+other( begins ends)+$/);
    });

    test.concurrent.each([
      [10, "late"],
      [18, "again"],
    ])("a job that returns %p leases after its late success has the result %p", async (leases, result) => {
      const succeed = async () => {
        await reader.jobs.pauseQueue(work);
        await loseLease(worker);
        return "late";
      };
      const handle = ({ attempt }) => (attempt === 1 ? succeed() : "again");
      const work = queue(`remembered-${leases}`).handle(handle, { ...SHORT_LEASE, lease: "4s" });
      await using worker = await app([work]);
      await using reader = await app([work]);
      await worker.begin();
      await worker.emits("lost");
      worker.link.mend();
      await Bun.sleep(leases * 4_000);
      await reader.jobs.resumeQueue(work);
      expect(await resultOf(reader.jobs, work)).toBe(result);
    });

    test.concurrent("a late success leaves a dead letter that its parent knows of", async () => {
      const handle = async ({ id }) => {
        await loseLease(first);
        await second.jobs.start();
        const seen = await resultOf(second.jobs, parent);
        first.link.mend();
        ended.resolve({ id, seen });
      };
      const ended = Promise.withResolvers();
      const child = queue("child").handle(handle, { ...SHORT_LEASE, maxAttempts: 1 });
      const parent = queue("parent").workflow(
        (run) => run.invoke("child", child, null).catch(({ name }) => name),
        KEPT,
      );
      await using second = await app([parent, child]);
      await using first = await app([parent, child]);
      await first.begin();
      const { id, seen } = await ended.promise;
      await first.reportsLateSuccess();
      expect([seen, (await second.jobs.find(child, id))?.state]).toEqual(["ChildFailedError", "dead"]);
    });

    test.concurrent("a late success with an unknown end is reported, and can still count", async () => {
      const handle = () => loseLease(worker).then(() => "late");
      const work = queue("unknown").handle(handle, { ...SHORT_LEASE, maxAttempts: 1 });
      await using worker = await app([work]);
      await using reader = await app([work]);
      await worker.begin();
      await worker.reportsLateSuccess();
      worker.link.mend();
      expect(await resultOf(reader.jobs, work)).toBe("late");
      expect(worker.all("started")).toHaveLength(1);
    });

    test.concurrent.each([
      ["small", "done", 150_000, {}],
      ["large", "dead", 240_000, {}],
      ["reported", "dead", 1, { onFailure: queue("failures") }],
    ])("after a late success, the %s dead letter is %s", async (name, state, bytes, more) => {
      const handle = async (job) => {
        await job.enqueue(queue("follow-ups"), "x".repeat(bytes));
        await loseLease(first);
        await reaches(second.jobs, work, "dead");
        first.link.mend();
        return "x".repeat(50_000);
      };
      const work = queue(name).handle(handle, { ...SHORT_LEASE, maxAttempts: 1, ...more });
      await using first = await app([work]);
      await using second = await app([work]);
      await first.begin();
      await first.emits("started");
      await second.jobs.start();
      if (state === "dead") await first.reportsLateSuccess();
      await reaches(second.jobs, work, state);
      expect(first.all("started").length + second.all("started").length).toBe(1);
    });
  });
});
