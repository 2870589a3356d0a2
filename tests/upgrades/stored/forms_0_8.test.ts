// needs: history, redis, nats
/** The states that 0.8.0 is the first release to store. Each belongs to one broker. */
import { afterAll, describe, expect, test } from "bun:test";
import { job, put, settle, take } from "../../../adapters/conformance/steps.ts";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { eventually } from "../../support/eventually.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { redisForFile } from "../../support/redis_fixture.ts";
import { sized } from "../../support/sized.ts";
import { upstashForFile } from "../../support/upstash_model.ts";
import { DAY_MS, SETTINGS } from "./case_queue.ts";
import { unpack } from "./releases.ts";

const release = unpack("8ee1cb49");
afterAll(() => release[Symbol.dispose]());
const old = await import(`${release.root}/runtimes/app/mod.ts`);
const { RedisBroker } = await import(`${release.root}/adapters/redis/mod.ts`);

const log = () => {};
const drainUntil = (jobs, isDone) => eventually(() => jobs.drain(), isDone);

describe("Redis after 8ee1cb49", () => {
  const redis = redisForFile();
  const upstash = upstashForFile(redis);
  const outboxLength = () => redis.server.command("LLEN", "eddy:{main}:outbox");

  test("drains finish the outbox of a worker that died during a fan-out", async () => {
    const ids = Array.from({ length: 301 }, (_, n) => `j${n}`);
    const enqueue = ids.map((id) => ({
      queue: "other",
      job: job(id, { dedupe: true }),
      dedupeWindowMs: DAY_MS,
    }));
    const lengths = new Set();
    for (let [nth, isStopped] = [1, true]; isStopped; nth += sized(5, 1)) {
      await upstash.send("FLUSHALL");
      const token = `dies${nth}`;
      const main = new RedisBroker({ url: upstash.url, token, onWarning: log }).queue("main", SETTINGS);
      await main.open();
      await put(main, "fan");
      const held = await take(main);
      isStopped = false;
      upstash.onStop = () => {
        isStopped = true;
        upstash.cutOff(token);
      };
      upstash.refuse({ kind: "stop", nth });
      await settle(main, held, { kind: "ack", enqueue }).catch(() => {});
      upstash.refuse(undefined);
      const length = await outboxLength();
      // Before its first entry has left, the ack itself can still be undone.
      if (length === 0 || length === 4) continue;
      lengths.add(length);

      const ran = [];
      const queues = ["main", "other"].map((name) =>
        queue(name, { codec: "text" }).handle(({ id }) => void ran.push(id)),
      );
      const jobs = createJobs({ broker: () => upstash.connect(), queues, log });
      await drainUntil(jobs, (report) => ran.length >= ids.length && report.jobs === 0);
      await jobs.close();
      expect(ran, `write ${nth}`).toEqual(ids);
      expect(await outboxLength()).toBe(0);
    }
    expect(lengths.size).toBeGreaterThan(0);
  }, 600_000);
});

describe("NATS after 8ee1cb49", () => {
  const nats = natsForFile(undefined, { version: "newest" });

  test("with dedupeWindow 0, a reused id stays taken until its job ends", async () => {
    const [name, ran] = [nats.name(), []];
    const [oldSyncs, syncs] = [old.queue, queue].map((define) =>
      define(name, { dedupeWindow: 0 }).handle(({ body }) => void ran.push(body)),
    );
    const before = old.createJobs({ broker: nats.server.url, queues: [oldSyncs], log });
    for (const id of ["ended", "waits"]) await before.enqueue(oldSyncs, "first", { id });
    await drainUntil(before, () => ran.length === 2);
    await before.enqueue(oldSyncs, "second", { id: "waits" });
    await before.close();

    const jobs = createJobs({ broker: nats.server.url, queues: [syncs], log });
    expect((await jobs.enqueue(syncs, "copy", { id: "waits" })).duplicate).toBe(true);
    await drainUntil(jobs, () => ran.length === 3);
    for (const id of ["ended", "waits"]) await jobs.enqueue(syncs, "third", { id });
    await drainUntil(jobs, () => ran.length === 5);
    await jobs.close();
    expect(ran).toEqual(["first", "first", "second", "third", "third"]);
  });

  test("an enlarged stream keeps its room for workers, and empties in order", async () => {
    const [name, ran, accepted, maxBytes] = [nats.name(), [], [], 20_000];
    const broker = `${nats.server.url}?maxBytes=${maxBytes}`;
    const [oldMails, mails] = [old.queue, queue].map((define) =>
      define(name).handle(({ id }) => void ran.push(id), { limits: { perKey: { ordered: true } } }),
    );
    async function fill(app, target) {
      for (;;) accepted.push((await app.enqueue(target, "x".repeat(2_000), { key: "key" })).id);
    }
    const stream = () => nats.operator.api(`STREAM.INFO.EDDY_JOBS_${name}`);
    const before = old.createJobs({ broker, queues: [oldMails], budget: { maxJobs: 1 }, log });
    await expect(fill(before, oldMails)).rejects.toThrow("It is full");
    await drainUntil(before, () => ran.length === 2);
    await before.close();
    expect((await stream()).config.max_bytes).toBe(2 * maxBytes);

    const jobs = createJobs({ broker, queues: [mails], log });
    await expect(fill(jobs, mails)).rejects.toThrow("It is full");
    expect((await stream()).state.bytes).toBeLessThan(maxBytes + 500);
    await drainUntil(jobs, () => ran.length >= accepted.length);
    await jobs.close();
    expect(ran).toEqual(accepted);
    expect((await stream()).config.max_bytes).toBe(2 * maxBytes);
  });
});
