// needs: nats, history
/** Jobs that earlier releases stored with an id, but without a record. */
import { afterAll, describe, expect, test } from "bun:test";
import {
  ACK,
  DEAD,
  drain,
  ids,
  job,
  put,
  RELEASE,
  RETRY,
  settle,
  take,
} from "../../adapters/conformance/steps.ts";
import { MAX_SCANNED } from "../../adapters/nats/tracking/scan.ts";
import { createJobs, PermanentError, queue } from "../../runtimes/app/mod.ts";
import { insist } from "../brokers/nats/keys/apps.ts";
import { LONG, natsForFile } from "../support/nats_fixture.ts";
import { expireLease, forgetMessageIds, kindsIn, sweep } from "../support/nats_state.ts";
import { gated } from "../support/nats_tap.ts";
import { sized } from "../support/sized.ts";
import { sampleOf, unpack } from "./stored/releases.ts";

const release = unpack("8689419b");
afterAll(() => release[Symbol.dispose]());
const old = await import(`${release.root}/runtimes/app/mod.ts`);
const { NatsBroker: OldBroker } = await import(`${release.root}/adapters/nats/mod.ts`);

/** Too many to search. */
const OTHERS = sized(MAX_SCANNED + 100, 20_000);
const HOUR_MS = 3_600_000;
const LATER = { kind: "retry", delayMs: HOUR_MS };
const TIMEOUT_MS = 300_000;

const withId = (id, more) => job(id, { body: JSON.stringify(id), dedupe: true, ...more });

/** Returns a new queue with its handle of an earlier release, and an app of today's code. */
async function oldQueue(nats, { Broker = OldBroker, dedupeWindowMs = 600_000 } = {}) {
  const stack = new AsyncDisposableStack();
  const closing = (one) => stack.adopt(one, () => one.close());
  const name = nats.name();
  const broker = closing(new Broker({ url: nats.server.url }));
  const before = broker.queue(name, { ...LONG, leaseMs: HOUR_MS, dedupeWindowMs });
  await before.open();
  const work = queue(name, { dedupeWindow: dedupeWindowMs });
  const appOf = (options = {}, brokerOptions = {}) =>
    closing(createJobs({ broker: () => nats.connect(brokerOptions), log() {}, ...options }));
  const jobs = appOf();
  return {
    name,
    before,
    work,
    jobs,
    appOf,
    oldApp: () => closing(old.createJobs({ broker: () => new Broker({ url: nats.server.url }), log() {} })),
    /** Lets the old worker give a new job this verdict. */
    async store(id, verdict) {
      await put(before, withId(id));
      const deliveries = await take(before, 1);
      expect(ids(deliveries)).toEqual([id]);
      if (verdict) await settle(before, deliveries, verdict);
      return deliveries;
    },
    async fill(count) {
      for (let from = 0; from < count; from += 500) {
        const length = Math.min(500, count - from);
        await put(before, ...Array.from({ length }, () => job(crypto.randomUUID(), { body: "0" })));
      }
    },
    isTaken: async (id) => (await insist(() => jobs.enqueue(work, "again", { id }))).duplicate,
    stateOf: async (id) => (await insist(() => jobs.find(work, id)))?.state,
    /** Returns the progress that the stream's metadata has. */
    async progress() {
      const { config } = await nats.operator.api(`STREAM.INFO.EDDY_JOBS_${name}`);
      const [jobs = 1, , doneAt = 0] = config.metadata?.["eddy.ids"]?.match(/\d+/g).map(Number) ?? [];
      return { jobs, isDone: doneAt > 0 };
    },
    hasState: async () => !(await nats.operator.api(`STREAM.INFO.EDDY_STATE_${name}`)).error,
    [Symbol.asyncDispose]: () => stack.disposeAsync(),
  };
}

describe.each(sized(["2.10"], ["2.10", "newest"]))("on nats-server %s", (version) => {
  const nats = natsForFile(undefined, { version });

  test.each(["find", "enqueue"])(
    "jobs of every kind are found, deduplicated and cancelled, starting with %s",
    async (firstCall) => {
      await using q = await oldQueue(nats);
      const { before, jobs, work, name } = q;
      await q.store("failed", DEAD);
      await q.store("retrying", LATER);
      await q.store("running");
      const released = await q.store("released");
      await q.store("crashed");
      await settle(before, released, RELEASE);
      const { delivered } = await nats.operator.api(`CONSUMER.INFO.EDDY_JOBS_${name}.eddy_normal`);
      await expireLease(
        nats,
        `$JS.ACK.EDDY_JOBS_${name}.eddy_normal.1.${delivered.stream_seq}.${delivered.consumer_seq}.1.0`,
      );
      await put(before, withId("first"), withId("reminder", { delayMs: HOUR_MS }));
      await q.fill(OTHERS);
      const uuid = crypto.randomUUID();
      await put(before, withId(uuid), ...["high", "normal", "low"].map((id) => withId(id, { priority: id })));
      await q.oldApp().enqueue(
        old.queue(name).workflow(() => {}),
        "",
        { id: "run" },
      );
      await q.fill(1_100);
      await forgetMessageIds(nats, name);

      const ready = ["first", "released", uuid, "high", "normal", "low", "run"];
      const states = {
        ...Object.fromEntries(ready.map((id) => [id, "ready"])),
        failed: "dead",
        retrying: "delayed",
        reminder: "delayed",
        running: "held",
        crashed: "held",
      };
      if (firstCall === "enqueue") expect(await q.isTaken("low")).toBe(true);
      for (const [id, state] of Object.entries(states)) {
        expect(await q.stateOf(id), id).toBe(state);
        expect(await q.isTaken(id), id).toBe(true);
      }
      expect(await q.stateOf("unknown")).toBeUndefined();
      expect(await q.progress()).toMatchObject({ isDone: true });
      for (const [id, state] of Object.entries(states)) {
        const target = id === "run" ? queue(name).workflow(() => {}) : work;
        expect(await jobs.cancel(target, id), id).toBe(state);
        if (id !== "run") expect(await q.stateOf(id), id).toBeUndefined();
      }
      expect(await jobs.counts(work)).toMatchObject({ delayed: 0, running: 0, failed: 0 });
      for (const id of ["failed", "retrying", "high", "running"]) expect(await q.isTaken(id), id).toBe(false);
    },
    TIMEOUT_MS,
  );

  test(
    "small drains finish the pass, and only a job with an id takes a state stream",
    async () => {
      await using plain = await oldQueue(nats);
      await using q = await oldQueue(nats);
      for (const one of [plain, q]) await one.fill(OTHERS);
      await put(q.before, withId("behind"));
      await q.fill(1_100);
      for (const one of [plain, q]) {
        const queues = [one.work.handle(() => {})];
        while (!(await one.progress()).isDone) {
          const cron = one.appOf({ queues });
          expect(await cron.drain({ budget: { maxJobs: 1 } })).toMatchObject({ jobs: 1 });
          await cron.close();
        }
      }
      expect(await plain.hasState()).toBe(false);
      expect(await kindsIn(nats, q.name)).toEqual(["adoption", "job"]);
      await forgetMessageIds(nats, q.name);
      expect(await q.isTaken("behind")).toBe(true);
    },
    TIMEOUT_MS,
  );

  test.each(["enqueue", "find"])(
    "%s throws while it cannot know, and each new connection gets further",
    async (verb) => {
      await using q = await oldQueue(nats);
      await q.fill(verb === "find" ? OTHERS : 2_000);
      await put(q.before, withId("behind"));
      await q.fill(1_100);
      await forgetMessageIds(nats, q.name);
      const call = (today) => (verb === "find" ? today.find("behind") : put(today, withId("behind")));
      for (let failures = 0; ; failures += 1) {
        // Each read takes 10 ms by the client's clock.
        let aheadMs = 0;
        const openWebSocket = gated(async (text) => {
          aheadMs += 10 * (text.match(/MSG\.GET\.EDDY_JOBS/g)?.length ?? 0);
        });
        const now = () => performance.now() + aheadMs;
        const today = await nats.open(q.name, { openWebSocket, now }, { requestTimeoutMs: 40_000 });
        const answer = await call(today).catch((error) => error);
        if (answer instanceof Error) {
          expect(answer).toMatchObject({ code: "broker-failed", unchanged: true });
          expect(answer.message).toMatch(/still reading the ids .* without a record .* Try again/);
          expect(failures).toBeLessThan(20);
          continue;
        }
        expect(answer).toMatchObject(verb === "find" ? { state: "ready" } : [{ duplicate: true }]);
        expect(failures).toBeGreaterThan(0);
        break;
      }
    },
    TIMEOUT_MS,
  );

  test("retryNow wakes a retry and a dead letter, which keep their ids", async () => {
    await using q = await oldQueue(nats);
    await q.store("failed", DEAD);
    await q.store("retrying", LATER);
    await forgetMessageIds(nats, q.name);
    expect(await q.isTaken("retrying")).toBe(true);
    expect(await q.jobs.retryNow(q.work)).toEqual({ changed: 1, refused: [] });
    expect(await q.jobs.redrive(q.work)).toMatchObject({ redriven: 1 });
    expect(await q.isTaken("retrying")).toBe(true);
    expect(await q.isTaken("failed")).toBe(true);
    const ran = [];
    const queues = [q.work.handle(({ id, attempt }) => void ran.push([id, attempt]), { concurrency: 1 })];
    await q.appOf({ queues }).drain();
    expect(ran).toEqual([
      ["retrying", 2],
      ["failed", 1],
    ]);
  });

  test.each([
    [600_000, true],
    [0, false],
  ])("with a window of %d ms, an id is taken after its job's end: %p", async (dedupeWindowMs, isTaken) => {
    await using q = await oldQueue(nats, { dedupeWindowMs });
    await put(q.before, withId("done"), withId("failed"), withId("reminder", { delayMs: HOUR_MS }));
    await q.before.runNow("reminder");
    const handler = q.work.handle(({ id }) => {
      if (id === "failed") throw new PermanentError("as planned");
    });
    expect(await q.appOf({ queues: [handler] }).drain()).toMatchObject({ jobs: 3 });
    await sweep(nats, q.name);
    await forgetMessageIds(nats, q.name);
    for (const id of ["done", "failed", "reminder"]) expect(await q.isTaken(id), id).toBe(isTaken);
  });

  describe.each([
    ["acks", ACK, undefined],
    ["retries", RETRY, "ready"],
    ["delays", LATER, "delayed"],
    ["fails", DEAD, "dead"],
  ])("a job that a worker of 0.11.0 %s", (_, verdict, state) => {
    test(
      "at any moment of the pass keeps its id, or leaves no phantom",
      async () => {
        for (let moment = 0, isInTime = true; isInTime; moment += 1) {
          await using q = await oldQueue(nats);
          const held = await q.store("a");
          let requests = 0;
          const openWebSocket = gated(async (text) => {
            if (/MSG\.GET\.EDDY_(JOBS|DEAD)|HPUB/.test(text) && requests++ === moment)
              await settle(q.before, held, verdict);
          });
          const first = q.appOf({}, { openWebSocket });
          await first.enqueue(q.work, "", { id: "other", delay: HOUR_MS });
          await first.close();
          isInTime = requests > moment;
          if (!isInTime) await settle(q.before, held, verdict);
          await forgetMessageIds(nats, q.name);

          expect(await q.jobs.find(q.work, "a")).toEqual(state && expect.objectContaining({ state }));
          if (state === undefined) expect(await q.jobs.cancel(q.work, "a")).toBeUndefined();
          expect(await q.isTaken("a")).toBe(state !== undefined);
          const today = await nats.open(q.name, {}, { dedupeWindowMs: 600_000 });
          await today.runNow("a");
          expect(ids(await drain(today))).toEqual(["a"]);
        }
      },
      TIMEOUT_MS,
    );
  });

  test("an enqueue follows a job that a worker of 0.11.0 has copied, and a clear leaves it", async () => {
    await using q = await oldQueue(nats);
    const held = await q.store("a");
    expect(await q.isTaken("a")).toBe(true);
    expect(await q.jobs.clear(q.work, { state: "ready" })).toBe(0);
    await settle(q.before, held, LATER);
    expect(await q.jobs.clear(q.work, { state: "ready" })).toBe(0);
    await forgetMessageIds(nats, q.name);
    expect(await q.isTaken("a")).toBe(true);
    expect(await q.jobs.counts(q.work)).toMatchObject({ ready: 0, delayed: 1 });
  });

  test(
    "a job runs once if both releases wake it at any moment",
    async () => {
      for (let moment = 0, isInTime = true; isInTime; moment += 1) {
        await using q = await oldQueue(nats);
        await q.store("a", DEAD);
        expect(await q.isTaken("a")).toBe(true);
        let requests = -Infinity;
        const openWebSocket = gated(async (text) => {
          if (text.includes("PUB ") && requests++ === moment) await q.before.redrive({ limit: 1 });
        });
        const today = await nats.open(q.name, { openWebSocket });
        requests = 0;
        await today.runNow("a");
        isInTime = requests > moment;
        requests = -Infinity;
        expect(ids(await drain(today))).toEqual(["a"]);
      }
    },
    TIMEOUT_MS,
  );

  test("after the pass, a drain gives records to the jobs of producers that still run 0.11.0", async () => {
    await using q = await oldQueue(nats);
    expect(await q.isTaken("first")).toBe(false);
    expect(ids(await drain(q.before))).toEqual(["first"]);
    await q.store("late", LATER);
    await q.appOf({ queues: [q.work.handle(() => {})] }).drain();
    await forgetMessageIds(nats, q.name);
    expect(await q.isTaken("late")).toBe(true);
  });

  test("a new queue needs no pass", async () => {
    const sent = [];
    const openWebSocket = gated(async (text) => void sent.push(text));
    const today = await nats.open(nats.name(), { openWebSocket });
    await put(today, withId("a"));
    expect(ids(await drain(today))).toEqual(["a"]);
    expect(sent.filter((text) => /adoption|done at/.test(text))).toEqual([]);
  });
});

describe("the jobs of older releases", () => {
  const nats = natsForFile(undefined, { version: "newest" });

  test.each(sampleOf("nats").slice(0, -1))("%s: are deduplicated and cancelled", async (commit) => {
    using older = unpack(commit);
    const { NatsBroker: Broker } = await import(`${older.root}/adapters/nats/mod.ts`);
    await using q = await oldQueue(nats, { Broker });
    await q.store("failed", DEAD);
    await q.store("retrying", LATER);
    await q.store("running");
    await q.store("released", RELEASE);
    await put(q.before, withId("ready"), withId("reminder", { delayMs: 60_000 }));
    await forgetMessageIds(nats, q.name);
    const states = { failed: "dead", retrying: "delayed", running: "held", released: "ready" };
    for (const [id, state] of Object.entries({ ...states, ready: "ready", reminder: "delayed" })) {
      expect(await q.isTaken(id), id).toBe(true);
      expect(await q.jobs.cancel(q.work, id), id).toBe(state);
    }
    expect(await q.jobs.counts(q.work)).toEqual({ ready: 0, delayed: 0, running: 0, failed: 0 });
  });
});

describe("without room for a state stream", () => {
  const config = `no_auth_user: app
    accounts { HOSTED { users: [{ user: app, password: app }], jetstream { max_streams: 2 } } }`;
  const nats = natsForFile(undefined, { config });

  test("stored jobs are found by a search, and run", async () => {
    await using q = await oldQueue(nats);
    await q.store("retrying", LATER);
    await put(q.before, withId("ready"));
    expect(await q.stateOf("ready")).toBe("ready");
    expect(await q.jobs.retryNow(q.work)).toMatchObject({ changed: 1 });
    const ran = [];
    await q.appOf({ queues: [q.work.handle(({ id }) => void ran.push(id))] }).drain();
    expect(ran.sort()).toEqual(["ready", "retrying"]);
    expect(await q.jobs.counts(q.work)).toEqual({ ready: 0, delayed: 0, running: 0, failed: 0 });
  });
});

describe("in a store that tiny jobs have half filled", () => {
  const nats = natsForFile(undefined, { maxFileStore: 2_000_000 });

  test(
    "all of them run, although their records would not fit",
    async () => {
      await using q = await oldQueue(nats);
      let count = 0;
      for (; (await nats.operator.api("INFO")).storage < 1_000_000; count += 100)
        await put(q.before, ...Array.from({ length: 100 }, (_, n) => withId(`${count + n}`)));
      const ran = new Set();
      const jobs = q.appOf({ queues: [q.work.handle(({ id }) => void ran.add(id))] });
      await jobs.drain({ budget: { maxTime: "2m" } });
      expect(ran.size).toBe(count);
    },
    TIMEOUT_MS,
  );
});
