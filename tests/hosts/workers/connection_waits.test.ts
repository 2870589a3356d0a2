// needs: redis, nats
/** What the dashboard and the doctor say when jobs wait for connections. The tests mostly wait, so they overlap. */
import { describe, expect, test } from "bun:test";
import { join } from "node:path";
import { CHECK_NAMES } from "../../../src/doctor/doctor.ts";
import { LATE_MS } from "../../../src/worker/history/activity.ts";
import { until } from "../../support/until.ts";
import { BROKERS, deploy, TOKEN } from "./drains_app.ts";

const QUEUES = { summaries: { concurrency: 18 }, local: { concurrency: 6, isLocal: true } };

async function backlog(broker, objects, queues, options = {}) {
  let calls = 0;
  const app = await deploy(broker, {
    entry: join(import.meta.dir, "connection_waits_worker.ts"),
    objects,
    vars: { QUEUES: JSON.stringify(queues), APP: JSON.stringify(options) },
    rules: { requests: options.plan ? 10_000 : 50, frozenClock: false },
    onEffect: () => Bun.sleep(1_000 + ((calls++ * 370) % 1_000)),
  });
  const lateAt = (await app.call()) + LATE_MS + 1_000;
  const ask = (path, now, init) =>
    app.workerd.json(path, {
      headers: { authorization: `Bearer ${TOKEN}`, "content-type": "application/json", now },
      ...init,
    });
  const reports = async (now = lateAt) =>
    Object.fromEntries((await ask("/v1/queues", now)).queues.map((one) => [one.queue, one]));
  /** Waits until the dashboard names the connections. Checks the doctor and the other queue, and returns the fix. */
  async function fix() {
    await until("the dashboard names the connections, and has heard of both queues", async () => {
      await Bun.sleep(1_000);
      const { summaries, local } = await reports();
      // The dashboard's clock is five minutes ahead, so a queue looks undrained until its first note.
      const hasHeard = local.activity?.undrainedMs === undefined;
      return hasHeard && summaries.diagnosis?.message.includes("wait for connections");
    });
    const { summaries, local } = await reports();
    expect(summaries.diagnosis.cause).toBe("behind");
    expect(local.diagnosis.fix).toMatch(/^(Add workers|Raise budget.maxTime)/);
    expect((await reports(0)).summaries.diagnosis).toBeUndefined();
    const body = JSON.stringify({ cursor: CHECK_NAMES.length });
    const { findings } = await ask("/v1/doctor", lateAt, { method: "POST", body });
    expect(findings.filter(({ message }) => message.includes("connections"))).toMatchObject([
      { check: "backlog", status: "warning", fix: summaries.diagnosis.fix },
    ]);
    return summaries.diagnosis.fix;
  }
  return { ...app, reports, fix };
}

describe.each(["Redis", "NATS"])("on %s", (kind) => {
  test.concurrent("an object's drain tells of the waits while it lasts", async () => {
    await using broker = await BROKERS[kind]();
    // Here the waiting queue is not the first, which has the drain's note.
    await using app = await backlog(broker, { EDDY_DRAINS: "EddyQueue" }, { local: {}, ...QUEUES });
    expect(await app.fix()).toMatch(/^Pass `objects: { summaries: 4 }` to createJobs(?!.*EDDY_DRAINS)/);
  }, 240_000);

  test.concurrent("after a cron, the fix names the binding too", async () => {
    await using broker = await BROKERS[kind]();
    await using app = await backlog(broker, {}, QUEUES, { plan: "paid" });
    expect(await app.workerd.scheduled()).toBe("ok");
    expect(await app.fix()).toMatch(/^Pass `objects: { summaries: 4 }`.*bind it as EDDY_DRAINS/);
    expect((await app.reports()).summaries.lastDrain.report.stopped).toBe("time");
  }, 240_000);
});

test.concurrent("if parallel requests fill a queue's own object, the fix is more than it has", async () => {
  await using broker = await BROKERS.Redis();
  const queues = { ...QUEUES, summaries: { concurrency: 5, requests: 5 } };
  await using app = await backlog(broker, { EDDY_DRAINS: "EddyQueue" }, queues, {
    objects: { summaries: 1 },
  });
  expect(await app.fix()).toMatch(/^Pass `objects: { summaries: 2 }`/);
}, 240_000);

test.concurrent("with EDDY_QUEUE, the fix is more queues", async () => {
  await using app = await backlog({}, { EDDY_QUEUE: "EddyQueue" }, QUEUES);
  expect(await app.fix()).toMatch(/^With EDDY_QUEUE.*more queues/);
}, 240_000);
