// needs: history, redis, postgres, nats
/** Work that 0.11.0 has stored goes on, although today's code would refuse it as new. */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { startNats } from "../support/nats_server.ts";
import { startPostgres } from "../support/postgres_server.ts";
import { startRedis } from "../support/redis_server.ts";
import { until } from "../support/until.ts";
import { eddy } from "../surfaces/cli/warm_process.ts";
import { ROOT, unpack } from "./stored/releases.ts";

const stack = new AsyncDisposableStack();
afterAll(() => stack.disposeAsync());
const release = stack.use(unpack("8689419b"));
const folder = stack.adopt(mkdtempSync(join(tmpdir(), "eddy-")), (path) => rmSync(path, { recursive: true }));
const started = async (starting) => stack.adopt(await starting, (server) => server.stop()).url;

const ORDERED = { limits: { perKey: { ordered: true } } };

async function shop(root: string, broker: string) {
  const { createJobs, PermanentError, queue } = await import(join(root, "runtimes/app/mod.ts"));
  const { every, schedules } = await import(join(root, "src/schedules/mod.ts"));
  const ran = [];
  const mails = queue("mails").handle((job) => {
    if (job.body.isDown && root !== ROOT) return job.deadLetter("The service is down");
    ran.push(job.body);
  }, ORDERED);
  const orders = queue("orders").workflow(async (run) => {
    await run.step("charge", () => void ran.push("charge"));
    await run.enqueue(mails, "enqueued");
    await run.invoke("keyless", mails, "invoked");
    await run.enqueue(mails, { enqueued: Number.NaN }, { key: "a" });
    await run.invoke("lossy", mails, { invoked: new Date("") }, { key: "a" });
    const way = await Promise.try(() => run.enqueue(mails, new Set(), { key: "a" })).catch(() => "caught");
    await run.waitFor("paid");
    await run.step("ship", () => void ran.push("ship"));
    return way;
  });
  const syncs = queue("syncs").workflow(async (run) => {
    if (run.body === 0) await run.continue(1);
    await run.step("sync", () => {
      ran.push("sync");
      if (root !== ROOT) throw new PermanentError("The service is down");
    });
  }, ORDERED);
  const daily = schedules(every("daily", "365 days", mails, { daily: new Set([1]) }));
  const jobs = createJobs({ broker, queues: [mails, orders, syncs], schedules: daily, log() {} });
  const drainUntil = (count: number, isDone = async () => true) =>
    until(`${count} have run`, async () => {
      await jobs.drain({ budget: { maxWait: 0 } });
      return ran.length >= count && (await isDone());
    });
  return { jobs, mails, orders, syncs, ran, drainUntil, [Symbol.asyncDispose]: () => jobs.close() };
}

async function leaveWork(broker: string) {
  await using old = await shop(release.root, broker);
  await old.jobs.enqueue(old.orders, null, { id: "a" });
  await old.jobs.enqueue(old.syncs, 1, { id: "failed" });
  await old.jobs.enqueue(old.mails, { isDown: true, to: new Set([1]) });
  await old.drainUntil(6, async () => (await old.jobs.find(old.orders, "a")).run.status === "waiting");
  await old.jobs.enqueue(old.syncs, 0);
}

async function finishWork(broker: string) {
  await using app = await shop(ROOT, broker);
  const { jobs, mails, orders, syncs } = app;
  await jobs.signal(orders, "a", "paid");
  await jobs.redrive(mails);
  await jobs.restart(syncs, "failed");
  await jobs.schedules.trigger(mails, "daily");
  await app.drainUntil(5, async () => (await jobs.find(orders, "a")).state === "done");
  expect(await jobs.result(orders, "a")).toBe("caught");
  const expected = ["ship", "sync", "sync", { isDown: true, to: {} }, { daily: {} }];
  expect(app.ran.map((one) => JSON.stringify(one)).sort()).toEqual(
    expected.map((one) => JSON.stringify(one)).sort(),
  );
}

describe("runs, dead letters and schedules without a key or with a lossy body go on", () => {
  test.each([
    ["SQLite", async () => `sqlite:${folder}/jobs.db`],
    ["Redis", () => started(startRedis())],
    ["Postgres", () => started(startPostgres())],
    ["NATS", () => started(startNats())],
  ])("on %s", async (_, open) => {
    const broker = await open();
    await leaveWork(broker);
    await finishWork(broker);
  });

  test("after a move", async () => {
    const [from, to] = [`sqlite:${folder}/from.db`, `sqlite:${folder}/to.db`];
    await leaveWork(from);
    expect((await eddy(["move", "--from", from, "--to", to])).out).toContain("Moved");
    await finishWork(to);
  });
});
