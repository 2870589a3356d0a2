// needs: nats, history
/** A key's rate and its own limit, where NATS has to do more than the conformance cases ask. */
import { afterAll, describe, expect, test } from "bun:test";
import { take } from "../../../../adapters/conformance/steps.ts";
import { queue } from "../../../../runtimes/app/mod.ts";
import { scratchJobs } from "../../../hosts/app/scratch.ts";
import { eventually } from "../../../support/eventually.ts";
import { natsForFile } from "../../../support/nats_fixture.ts";
import { aged, DyingClient, kindsIn, sweep } from "../../../support/nats_state.ts";
import { gated } from "../../../support/nats_tap.ts";
import { sized } from "../../../support/sized.ts";
import { eddy } from "../../../surfaces/cli/warm_process.ts";
import { unpack } from "../../../upgrades/stored/releases.ts";
import { fill } from "../metered_app.ts";
import { appOn } from "./apps.ts";

const release = unpack("8ee1cb49");
afterAll(() => release[Symbol.dispose]());
const old = await import(`${release.root}/runtimes/app/mod.ts`);
const scratch = scratchJobs();

const rate = { jobs: 1, per: "1d" } as const;
const NO_WAIT = { budget: { maxWait: 0 } } as const;

describe.each([...sized(["newest"], ["2.10", "newest"])])("nats-server %s", (version) => {
  const nats = natsForFile(undefined, { version });

  /** Returns a queue whose jobs have the first letter of their id as their key. */
  function scene(work = (_job) => {}) {
    const [calls, ran] = [queue(nats.name()), []];
    const handle = (job) => ran.push(job.id) && work(job);
    const jobs = appOn(nats.connect());
    async function cron(perKey) {
      const app = appOn(nats.connect(), calls.handle(handle, { concurrency: 8, limits: { perKey } }));
      await app.drain(NO_WAIT).finally(() => app.close());
      return jobs.counts(calls);
    }
    return {
      calls,
      ran,
      jobs,
      cron,
      enqueue: (...ids) => fill(jobs, calls, ids.length, (n) => ({ body: n, id: ids[n], key: ids[n][0] })),
      /** Runs crons until the queue has these counts. */
      cronsUntil: (perKey, ready, delayed) =>
        eventually(
          () => cron(perKey),
          (counts) => counts.ready === ready && counts.delayed === delayed && counts.running === 0,
        ),
    };
  }

  const retryOnce = (job) => job.attempt === 1 && job.retry({ delay: 0 });

  test("a retry waits for the rate", async () => {
    const { ran, enqueue, cronsUntil } = scene(retryOnce);
    await enqueue("a1");
    await cronsUntil({ rate }, 0, 1);
    expect(ran).toEqual(["a1"]);
    await cronsUntil({}, 0, 0);
    expect(ran).toEqual(["a1", "a1"]);
  });

  test("a retry under strict order waits for its key's own rate", async () => {
    const { calls, jobs, ran, enqueue, cronsUntil } = scene(retryOnce);
    await jobs.limitKey(calls, "a", { rate });
    await enqueue("a1");
    await cronsUntil({ ordered: true }, 0, 1);
    expect(ran).toEqual(["a1"]);
    await jobs.limitKey(calls, "a", undefined);
    await cronsUntil({ ordered: true }, 0, 0);
    expect(ran).toEqual(["a1", "a1"]);
  });

  test("the job of a dead worker waits for the rate, and stays a suspect", async () => {
    const { calls, jobs, ran, enqueue } = scene();
    await jobs.limitKey(calls, "a", { rate });
    await enqueue("a1");
    const open = () => nats.open(calls.name, {}, { leaseMs: 2_000, requestTimeoutMs: 30_000 });
    const delivered = async (one) =>
      eventually(
        () => take(one),
        ({ length }) => length > 0,
      );
    await delivered(await open());
    const next = await open();
    await eventually(
      async () => [ran.push(...(await take(next))), (await jobs.counts(calls)).delayed],
      (counts) => counts.some(Boolean),
    );
    expect(ran).toEqual([]);
    await jobs.limitKey(calls, "a", undefined);
    expect(await delivered(next)).toMatchObject([{ id: "a1", suspect: true }]);
  });

  test.each(sized([2, 4], [0, 1, 2, 3, 4, 5, 6, 7]))(
    "a producer that dies after %d writes strands no job, and starts none early",
    async (writes) => {
      const { calls, ran, enqueue, cronsUntil } = scene();
      await enqueue("a1");
      await cronsUntil({ rate }, 0, 0);
      const client = new DyingClient();
      const dying = appOn(nats.connect({ openWebSocket: client.openWebSocket }));
      client.writesLeft = writes;
      await client.survives(dying.enqueue(calls, 0, { id: "a2", key: "a" }));
      await enqueue("a2");
      await cronsUntil({ rate }, 0, 1);
      expect(ran).toEqual(["a1"]);
      await cronsUntil({}, 0, 0);
      expect(ran).toEqual(["a1", "a2"]);
    },
  );

  test("of the jobs that were ready before the rate, several workers start one", async () => {
    const { calls, jobs, ran, enqueue, cron, cronsUntil } = scene();
    await enqueue("a1", "a2", "a3", "a4", "a5");
    await jobs.limitKey(calls, "a", { running: 4 });
    await jobs.limitKey(calls, "a", { rate });
    await eventually(
      () => Promise.all([cron(), cron(), cron()]),
      () => ran.length > 0,
    );
    expect(ran).toHaveLength(1);
    await jobs.limitKey(calls, "a", undefined);
    await cronsUntil({}, 0, 0);
    expect(ran.sort()).toEqual(["a1", "a2", "a3", "a4", "a5"]);
  });

  /** Claims a job, and stalls before its start is counted. Returns a function that lets the claim end. */
  async function stallAtGate({ name }) {
    const [arrived, resumed] = [Promise.withResolvers(), Promise.withResolvers()];
    const openWebSocket = gated(async (text) => {
      if (!/^HPUB \S+\.start\./m.test(text)) return;
      arrived.resolve();
      await resumed.promise;
    });
    const worker = await nats.open(name, { openWebSocket }, { requestTimeoutMs: 30_000 });
    const claiming = eventually(
      () => take(worker),
      ({ length }) => length > 0,
    );
    await Promise.race([arrived.promise, claiming]);
    return () => Promise.all([resumed.resolve(), claiming]);
  }

  test.each([{ rate }, { rate, running: 3 }])(
    "no job overtakes one whose start is not counted yet, with %j",
    async (limit) => {
      const { calls, jobs, ran, enqueue, cron } = scene();
      await jobs.limitKey(calls, "a", limit);
      await enqueue("a1");
      const resume = await stallAtGate(calls);
      await enqueue("a2", "a3");
      await cron();
      expect(ran).toEqual([]);
      await resume();
      await eventually(
        () => jobs.find(calls, "a2"),
        ({ state }) => state === "delayed",
      );
    },
  );

  test("a turn that ends while another job is at the gate goes to the next job", async () => {
    const { calls, jobs, enqueue } = scene();
    await jobs.limitKey(calls, "a", { running: 2 });
    await enqueue("a1");
    const worker = await nats.open(calls.name);
    const [delivery] = await eventually(
      () => take(worker),
      ({ length }) => length > 0,
    );
    await jobs.limitKey(calls, "a", { rate, running: 2 });
    await enqueue("a2", "a3");
    const resume = await stallAtGate(calls);
    await worker.settle([{ delivery, verdict: { kind: "ack" } }]);
    await resume();
    await eventually(
      () => jobs.find(calls, "a3"),
      ({ state }) => state === "delayed",
    );
  });

  test("a worker that dies at the gate does not hold up its key for a whole lease", async () => {
    const { calls, jobs, ran, enqueue, cron } = scene();
    await jobs.limitKey(calls, "a", { rate: { jobs: 1, per: 1 } });
    await enqueue("a1");
    const resume = await stallAtGate(calls);
    await appOn(nats.connect({ openWebSocket: aged })).enqueue(calls, 0, { id: "a2", key: "a" });
    await eventually(
      () => cron(),
      () => ran.length > 0,
    );
    expect(ran).toEqual(["a2"]);
    await resume();
  });

  test("runNow lets the job that is up next pass the rate, and a cancel gives its place to the next", async () => {
    const { calls, jobs, ran, enqueue, cronsUntil } = scene();
    await enqueue("a1", "a2", "a3", "a4");
    await cronsUntil({ rate }, 2, 1);
    await jobs.cancel(calls, "a2");
    await jobs.runNow(calls, "a3");
    await cronsUntil({ rate }, 0, 1);
    expect(ran).toEqual(["a1", "a3"]);
  });

  test("a removed rate frees the jobs of many keys", async () => {
    const { calls, jobs, ran, cronsUntil } = scene();
    const keys = sized(30, 600);
    await fill(jobs, calls, 2 * keys, (n) => ({ body: n, key: `k${n % keys}` }));
    await cronsUntil({ rate }, 0, keys);
    await cronsUntil({}, 0, 0);
    expect(ran).toHaveLength(2 * keys);
  });

  test("a sweep keeps a key's last start only while it counts", async () => {
    const { calls, jobs, enqueue, cronsUntil } = scene();
    const brief = { rate: { jobs: 1, per: 1 } };
    await jobs.limitKey(calls, "a", { rate: { jobs: 1, per: "30m" } });
    await jobs.limitKey(calls, "b", { rate });
    await enqueue("a1", "b1", "c1", "d1");
    await cronsUntil(brief, 0, 0);
    await eventually(
      () => sweep(nats, calls.name).then(() => kindsIn(nats, calls.name)),
      (kinds) => kinds.filter((kind) => kind === "start" || kind === "key").join() === "start,start",
    );
    await enqueue("a2", "b2");
    await cronsUntil(brief, 0, 2);
  });

  test("jobs that 0.8.0 has made ready without knowing the rate keep it", async () => {
    const { calls, ran, cronsUntil } = scene();
    const producer = old.createJobs({ broker: nats.server.url });
    for (const [id, ready, delayed] of [
      ["a1", 0, 0],
      ["a2", 0, 1],
      ["a3", 1, 1],
    ]) {
      await producer.enqueue(old.queue(calls.name), 0, { id, key: "a" });
      await cronsUntil({ rate }, ready, delayed);
    }
    await producer.close();
    expect(ran).toEqual(["a1"]);
  });

  test("a move keeps the order of a key whose first job waits for its rate", async () => {
    const { calls, jobs, ran, enqueue, cronsUntil } = scene();
    const perKey = { ordered: true };
    await jobs.limitKey(calls, "a", { rate });
    await enqueue("a1", "a2", "a3", "a4");
    await cronsUntil(perKey, 2, 1);
    const broker = `sqlite:${scratch.folder}/to.sqlite`;
    expect(await eddy(["move", calls.name, "--from", nats.server.url, "--to", broker])).toMatchObject({
      code: 0,
    });
    const queues = [calls.handle(({ id }) => ran.push(id), { limits: { perKey } })];
    const moved = scratch.create({ broker, queues });
    expect(await moved.limitedKeys(calls)).toMatchObject([{ key: "a" }]);
    await moved.limitKey(calls, "a", undefined);
    await moved.drain();
    expect(ran).toEqual(["a1", "a2", "a3", "a4"]);
  });

  test("over 100 running jobs are refused for a key, and a move leaves such a limit behind", async () => {
    const { calls, jobs } = scene();
    await expect(jobs.limitKey(calls, "a", { running: 101 })).rejects.toThrow("running is 101");
    const broker = `sqlite:${scratch.folder}/from.sqlite`;
    const source = scratch.create({ broker });
    await source.limitKey(calls, "a", { running: 101 });
    await source.limitKey(calls, "b", { running: 100 });
    await source.enqueue(calls, 0, { key: "a" });
    expect(await eddy(["move", "--from", broker, "--to", nats.server.url])).toMatchObject({
      code: 0,
      err: expect.stringContaining("running is 101"),
    });
    expect(await source.limitedKeys(calls)).toEqual([{ key: "a", running: 101 }]);
    expect(await jobs.limitedKeys(calls)).toEqual([{ key: "b", running: 100 }]);
  });
});
