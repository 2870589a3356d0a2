// needs: history, redis, nats
/** `eddy job` and the API tell a timeout from a signal, and name the attempts without a stored outcome. */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import * as today from "../../../runtimes/app/mod.ts";
import { rowsOf } from "../../../runtimes/cli/commands/job.ts";
import { eventually } from "../../support/eventually.ts";
import { sized } from "../../support/sized.ts";
import { STORES, type Store } from "../../support/workflow_stores.ts";
import { unpack } from "../../upgrades/stored/releases.ts";
import { scratch } from "./process.ts";
import { eddy } from "./warm_process.ts";

setDefaultTimeout(120_000);
const { createJobs, queue } = today;
const folder = await scratch();
afterAll(() => folder[Symbol.asyncDispose]());

const open = (version, broker, work) => {
  const jobs = version.createJobs({ broker, queues: [work], log() {} });
  return { jobs, [Symbol.asyncDispose]: () => jobs.close() };
};
const drainUntil = (jobs, work, id, isReached, budget = { maxWait: 0 }) =>
  eventually(
    () => jobs.drain({ budget }).then(() => jobs.find(work, id)),
    (job) => job && isReached(job),
  );

describe.each(["today", ...sized(["87c04888"], ["87c04888", "23faddf0", "db390414"])])(
  "a run of %s",
  (commit) => {
    test("says which waits have timed out", async () => {
      using release = commit === "today" ? undefined : unpack(commit);
      const version = release ? await import(`${release.root}/runtimes/app/mod.ts`) : today;
      const broker = `sqlite:${folder.file(`${commit}.sqlite`)}`;
      const work = version.queue("orders").workflow(
        async (run) => {
          for (const name of ["bare", "null", "false"]) {
            await run.waitFor(`${name}-signal`, { timeout: "1h" });
            await run.receive(`${name}-message`, { timeout: "1h" });
          }
          await run.waitFor("approval", { timeout: 1 });
          await run.receive("reply", { timeout: 1 });
          await run.race([run.waitFor("winner", { timeout: 1 }), run.waitFor("loser", { timeout: "1h" })]);
          await run.race([run.sleep("nap", 1), run.receive("late", { timeout: "1h" })]);
        },
        { keepDone: {} },
      );
      {
        await using app = open(version, broker, work);
        await app.jobs.enqueue(work, {}, { id: "a" });
        for (const [name, value] of Object.entries({ bare: undefined, null: null, false: false })) {
          await app.jobs.signal(work, "a", `${name}-signal`, value);
          await app.jobs.send(work, "a", `${name}-message`, value);
        }
        const budget = release ? { maxWaitMs: 0 } : undefined;
        await drainUntil(app.jobs, work, "a", ({ state }) => state === "done", budget);
      }

      const { out } = await eddy(["job", "orders", "a", "--broker", broker], { cwd: folder.path });
      expect(out.match(/(?<= {2})(signal|message|sleep) .*/g)).toEqual([
        "signal bare-signal done: true",
        "message bare-message done: true",
        "signal null-signal done: null",
        "message null-message done: null",
        "signal false-signal done: false",
        "message false-message done: false",
        "signal approval timed out",
        "message reply timed out",
        "signal winner timed out",
        "signal loser closed",
        "sleep nap done",
        "message late closed",
      ]);

      // A reader gets no values, so only the field tells.
      const reader = createJobs({ broker, queues: [queue("orders").workflow(() => {})], log() {} });
      const api = reader.dashboard({ authorize: () => "read" });
      const response = await api(new Request("http://localhost/v1/queues/orders/jobs/a"));
      const { calls } = (await response.json()).run;
      await reader.close();
      expect(calls.flatMap(({ name, state, isTimedOut }) => (isTimedOut ? `${name} ${state}` : []))).toEqual([
        "approval done",
        "reply done",
        "winner done",
      ]);
    });
  },
);

const UNKNOWN = "no outcome was recorded, as after a crash or job.retry()";
const HOUR_MS = 3_600_000;

/** Each word of a script is a delivery, or a redrive. The handler throws each capital letter. */
const SCRIPTS = Object.entries({
  "crash done": ["attempt 1: ?"],
  "A crash B done": ["attempt 1: A", "attempt 2: ?", "attempt 3: B"],
  "retry retry retry A": ["attempts 1 to 3: ?", "attempt 4: A"],
  "A retry": ["attempt 1: A", "attempt 2: ?"],
  "crash look": ["attempt 1: ?"],
  "A look": ["attempt 1: A"],
  "free A free free done": ["attempt 1: A"],
  "A free": ["attempt 1: A"],
  "release A release done": ["attempt 1: A"],
  "A B A B A": ["attempts 2, 4, 2 times: B", "attempts 1, 3, 5, 3 times: A"],
  [`${"A ".repeat(13)}done`]: ["attempts 3 to 13, 11 times: A"],
  "A dead": ["attempt 1: A", "attempt 2: given up"],
  "A B C redrive done": ["attempt 1: A", "attempt 2: B", "attempt 3: C"],
  "A A A redrive crash done": ["attempts 1 to 3, 3 times: A", "attempt 1: ?"],
  "A A A redrive retry retry dead": ["attempts 1 to 3, 3 times: A", "attempt 3: given up"],
  "string done": ["attempt 1: no Error"],
  "A A crash": [
    "attempts 1, 2, 2 times: A",
    "attempt 3: The worker vanished during attempt 3 of 3; no attempt is left",
  ],
});

describe.each(["sqlite", "redis", "nats"])("attempts on %s", (name) => {
  let store: Store;
  beforeAll(async () => {
    store = await STORES[name]();
  });
  afterAll(() => store.stop());
  let queues = 0;

  /** Claims a job as another worker. Without a verdict, that worker has crashed. */
  async function claim(work, verdict) {
    const broker = store.connect();
    // On NATS, all workers of a queue share one lease, by which they count a lost attempt.
    const leaseMs = verdict || name === "nats" ? 10_000 : 500;
    const raw = broker.queue(work.name, { leaseMs, requestTimeoutMs: 10_000, dedupeWindowMs: 120_000 });
    await raw.open();
    const { deliveries } = await eventually(
      () => raw.claim({ leaseId: crypto.randomUUID(), max: 1, waitMs: 0 }),
      (reply) => reply.deliveries.length > 0,
    );
    if (verdict) await raw.settle([{ delivery: deliveries[0], verdict }]);
    await broker.close();
  }

  test.concurrent.each(SCRIPTS)("%s", async (script, expected) => {
    const acts = script.split(" ");
    const isOutside = () => [undefined, "crash", "release", "redrive"].includes(acts[0]);
    // The job is due at once only if this worker is to take it.
    const backoff = () => (isOutside() ? HOUR_MS : 0);
    let running: unknown;
    const work = queue(`work-${++queues}`).handle(
      async (job) => {
        const act = acts.shift();
        if (act === "look") running = await jobs.find(work, "a");
        else if (act === "free" || act === "retry") job.retry({ free: act === "free", delay: backoff() });
        else if (act === "dead") job.deadLetter("given up");
        else if (act === "string") await Promise.reject("no Error");
        else if (act !== "done") throw new Error(act);
      },
      { lease: "10s", keepDone: {}, maxAttempts: /redrive|crash$/.test(script) ? 3 : 30, backoff },
    );
    await using app = open(today, () => store.connect(), work);
    const { jobs } = app;
    await jobs.enqueue(work, {}, { id: "a" });
    const isSettled = ({ state }) => state !== "held" && state !== "ready";
    while (acts.length > 0) {
      if (!isOutside()) await drainUntil(jobs, work, "a", (job) => isOutside() && isSettled(job));
      const act = acts.shift();
      if (act === "redrive") await jobs.redrive(work);
      else if (act !== undefined) {
        await jobs.runNow(work, "a");
        await claim(work, act === "release" && { kind: act });
      }
    }
    const job = await drainUntil(jobs, work, "a", isSettled);
    const rows = rowsOf(running ?? job, undefined, Date.now()).flatMap(([label, title, error]) => {
      if (label === "unknown") return title.replace(UNKNOWN, "?");
      if (label !== "failure") return [];
      return `${title.replace(/, (last )?(in \S+|\S+ ago)$/, "")}: ${error.replace("Error: ", "")}`;
    });
    // A dead letter keeps the stack of its last thrown error.
    if (script === "A dead")
      expect(job.failures).toMatchObject([{ stack: expect.stringContaining("job_story") }]);
    expect(rows).toEqual(expected);
  });
});

test("the attempts of steps leave no gaps", () => {
  const failure = { attempt: 3, at: 0, message: "Error: no" };
  const job = { state: "dead", attempts: 3, headers: {}, steps: {}, enqueuedAt: 0, failure };
  const hasGap = (more) => rowsOf({ ...job, ...more }, 3, 0).some(([label]) => label === "unknown");
  expect(hasGap({})).toBe(true);
  expect(hasGap({ run: { status: "failed" } })).toBe(false);
  expect(hasGap({ steps: { charge: 1 } })).toBe(false);
  expect(hasGap({ failure: { ...failure, message: "Step charge: Error: no" } })).toBe(false);
});
