/** The ready jobs that a key keeps for a distant worker. */
import { afterAll, describe, expect, test } from "bun:test";
import { createJobs, queue } from "../../../../runtimes/app/mod.ts";
import { farAway } from "../../../hosts/busy/distance.ts";
import { eventually } from "../../../support/eventually.ts";
import { natsForFile } from "../../../support/nats_fixture.ts";
import { tappedBursts } from "../../../support/nats_tap.ts";
import { sized } from "../../../support/sized.ts";
import { fill, meteredApp } from "../metered_app.ts";
import { untilEmpty } from "./apps.ts";

const upTo = (count) => [...Array(count).keys()];

describe.each([...sized(["newest"], ["2.10", "newest"])])("nats-server %s", (version) => {
  const nats = natsForFile(undefined, { version });
  const links = new AsyncDisposableStack();
  afterAll(() => links.disposeAsync());

  async function distantApp(work, more = {}, roundTripMs = 20) {
    const url = await farAway(nats.server.url, links, roundTripMs);
    const jobs = createJobs({
      queues: [work],
      broker: () => nats.connect({ url, ...more }),
      grace: 0,
      log() {},
    });
    return { jobs, [Symbol.asyncDispose]: () => jobs.close() };
  }

  async function backlog(work, count, jobAt = () => ({})) {
    const { jobs } = meteredApp(nats);
    await fill(jobs, work, count, (n) => ({ body: n, key: "a", ...jobAt(n) }));
    return jobs;
  }

  async function stockOf({ name }) {
    const subjects_filter = `eddy.jobs.${name}`;
    const { state } = await nats.operator.api(`STREAM.INFO.EDDY_JOBS_${name}`, { subjects_filter });
    return state.subjects?.[subjects_filter] ?? 0;
  }

  /** Drains until 80 jobs have run. Returns the stock that is left. */
  async function stockAfter(work, { options = {}, url = undefined, budget = {} }) {
    const [ran, stop] = [[], new AbortController()];
    const handle = ({ body }) => ran.push(body) === 80 && stop.abort();
    await backlog(work, 500);
    await using app = await distantApp(
      work.handle(handle, { concurrency: 8, prefetch: 8, ...options }),
      url && { url },
    );
    await app.jobs.drain({ signal: stop.signal, budget });
    await app.jobs.close();
    return stockOf(work);
  }

  test("quick jobs have a stock, but not nearby, under a rate or beyond a drain's budget", async () => {
    expect(await stockAfter(queue(nats.name()), {})).toBeGreaterThan(4);
    const options = { limits: { rate: { jobs: 1_000, per: "1h" } } };
    for (const setting of [{ url: nats.server.url }, { options }])
      expect(await stockAfter(queue(nats.name()), setting)).toBeLessThanOrEqual(4);
    // Two claims can pass between a refill's plan and its count.
    expect(await stockAfter(queue(nats.name()), { budget: { maxJobs: 60 } })).toBeLessThanOrEqual(16);
  });

  test("one drain runs the jobs of unevenly mixed keys once each, and in their order", async () => {
    const ran = [];
    const keyOf = (n) => (n < 60 || n > 260 ? "a" : "abbcd"[(n * n + (n >> 3)) % 5]);
    const work = queue(nats.name()).handle(({ body }) => void ran.push(body), { concurrency: 4 });
    const jobs = await backlog(work, 300, (n) => ({ key: keyOf(n) }));
    await using app = await distantApp(work);
    expect(await app.jobs.drain()).toMatchObject({ acked: 300, stopped: "empty" });
    expect(Object.groupBy(ran, keyOf)).toEqual(Object.groupBy(upTo(300), keyOf));
    await untilEmpty(jobs, work.name);
  });

  test("a stock of large jobs is copied in parts that a slow link can carry", async () => {
    const work = queue(nats.name()).handle(() => {}, { concurrency: 8, prefetch: 40 });
    const producer = await backlog(work, 150, () => ({ body: "x".repeat(50_000) }));
    let largest = 0;
    const openWebSocket = tappedBursts(({ length }) => {
      largest = Math.max(largest, length);
    });
    await using app = await distantApp(work, { openWebSocket });
    await app.jobs.start();
    expect(await untilEmpty(producer, work.name)).toMatchObject({ failed: 0 });
    expect(largest).toBeWithin(50_000, 3_000_000);
  });

  test("batches of one key are full", async () => {
    const sizes = [];
    const work = queue(nats.name()).handleBatch((batch) => void sizes.push(batch.length), { batchSize: 50 });
    await (await backlog(work, 150)).close();
    await meteredApp(nats, [work]).jobs.drain();
    // A first drain learns from one job how long they take.
    expect(sizes).toEqual([1, 50, 50, 49]);
  });

  test("behind slow jobs, another key's job is the second to start", async () => {
    const [started, ends] = [[], []];
    const slow = ({ key }) => new Promise((end) => started.push(key) && ends.push(end));
    const work = queue(nats.name()).handle(slow, { concurrency: 4, claimAhead: false });
    const jobs = await backlog(work, 100);
    await using app = await distantApp(work);
    const untilStarted = (count) =>
      eventually(
        () => started.length,
        (length) => length >= count,
      );
    await app.jobs.start();
    await untilStarted(4);
    await Bun.sleep(2_000);
    for (const end of ends.splice(0)) end();
    await untilStarted(8);
    await jobs.enqueue(work, 0, { key: "b" });
    for (const end of ends.splice(0)) end();
    await untilStarted(10);
    expect(started.slice(8, 10)).toContain("b");
  });

  test("a key gets no stock for the quick jobs of another", async () => {
    let started = 0;
    const handle = ({ key }) => key === "slow" && new Promise(() => started++);
    const work = queue(nats.name()).handle(handle, { concurrency: 4, prefetch: 4, claimAhead: false });
    const jobs = await backlog(work, 60);
    await using app = await distantApp(work);
    await app.jobs.start();
    await untilEmpty(jobs, work.name);
    await backlog(work, 100, () => ({ key: "slow" }));
    await eventually(
      () => started,
      (count) => count === 4,
    );
    await app.jobs.close();
    expect(await stockOf(work)).toBeLessThanOrEqual(4);
  });

  test("an enqueue does not read the stock, a pause holds it, and a cancel ends it", async () => {
    const work = queue(nats.name());
    const stock = await stockAfter(work, {});
    await using app = await distantApp(work.handle(() => {}, { concurrency: 8 }));
    const { jobs, received } = meteredApp(nats, [work.handle(() => {})]);
    await jobs.enqueue(work, 500, { key: "a" });
    const before = received.bytes;
    await jobs.enqueue(work, 501, { key: "a" });
    expect(received.bytes - before).toBeLessThan(5_000 + 400 * stock);
    const { ready } = await jobs.counts(work);
    await jobs.pauseKey(work, "a");
    expect(await app.jobs.drain()).toMatchObject({ acked: 0 });
    expect(await jobs.bulk("cancel", { key: "a" })).toMatchObject({ changed: ready });
    await untilEmpty(jobs, work.name);
  });

  test.each([...sized([75, 130], [20, 50, 75, 100, 130, 170, 220, 300])])(
    "a worker that stops at its change %d strands no job",
    async (changes) => {
      const ran = new Set();
      const options = { concurrency: 8, lease: 3_000, maxAttempts: 100 };
      const work = queue(nats.name()).handle(({ body }) => void ran.add(body), options);
      const jobs = await backlog(work, 150);
      const stopped = Promise.withResolvers();
      let left = changes;
      const openWebSocket = (url) => {
        if (left < 0) throw new Error("This client has stopped");
        const socket = new WebSocket(url);
        const send = socket.send.bind(socket);
        socket.send = (data) => {
          if (left < 0) return;
          const frame = Buffer.from(data);
          const cut = [...frame.toString("latin1").matchAll(/^HPUB eddy\./gm)].find(() => --left < 0);
          send(cut ? Buffer.concat([frame.subarray(0, cut.index), Buffer.from("STOP\r\n")]) : frame);
          if (cut) stopped.resolve();
        };
        return socket;
      };
      await using victim = await distantApp(work, { openWebSocket });
      await victim.jobs.start();
      await stopped.promise;
      await using other = await distantApp(work);
      await other.jobs.start();
      await untilEmpty(jobs, work.name);
      expect(ran.size).toBe(150);
    },
  );
});
