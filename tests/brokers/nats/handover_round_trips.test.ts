/**
 * The round trips from one piece of a user's code to the next. `VERBOSE=1` prints the counts.
 * Each figure is a median, because a worker's upkeep and its next pull add a trip now and then.
 */
import { afterAll, afterEach, beforeAll, describe, expect, test } from "bun:test";
import { job, put, takeDue } from "../../../adapters/conformance/steps.ts";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { NatsCluster } from "../../support/nats_cluster.ts";
import { LONG } from "../../support/nats_fixture.ts";
import { startNats } from "../../support/nats_server.ts";
import { RoundTrips } from "../../support/round_trips.ts";
import { until } from "../../support/until.ts";

const ROUNDS = 15;
const PATIENT = { timeout: "60s" };
const rounds = Array.from({ length: ROUNDS }, (_, n) => n);

const trips = new RoundTrips({ awaitsJobs: true });
afterAll(() => trips[Symbol.dispose]());

describe.each([
  ["one server", startNats],
  ["a cluster", () => NatsCluster.start()],
])("on %s", (where, start) => {
  let server: { url?: string; urls?: string[]; stop(): Promise<void> };
  let app: { close(): Promise<void> };
  beforeAll(async () => {
    server = await start();
  }, 120_000);
  afterEach(() => app.close());
  afterAll(() => server.stop(), 120_000);

  function appOf(...queues) {
    const broker = () =>
      new NatsBroker({ url: server.urls ?? server.url, openWebSocket: trips.openWebSocket });
    const jobs = createJobs({ broker, queues, log() {} });
    app = jobs;
    return jobs;
  }

  function median(what: string, counts: number[]) {
    const middle = counts.toSorted((a, b) => a - b)[counts.length >> 1];
    if (process.env.VERBOSE) console.log(`${where}, ${what}: ${middle} (${counts})`);
    return middle;
  }
  const gaps = (marks: number[]) => marks.slice(1).map((mark, at) => mark - marks[at]);

  test.each(["workflow", "handle"])(
    "a child that is defined by %s",
    async (kind) => {
      const marks: number[] = [];
      const child = queue(`child-${kind}`)[kind](async () => void marks.push(trips.count));
      const parent = queue(`parent-${kind}`).workflow(async (run) => {
        for (const n of rounds) await run.invoke(`child ${n}`, child, n);
      });
      const jobs = appOf(parent, child);
      await jobs.start();
      await jobs.result(parent, (await jobs.enqueue(parent, 0)).id, PATIENT);
      expect(marks).toHaveLength(ROUNDS);
      expect(median(`a child by ${kind}`, gaps(marks))).toBeWithin(7, 15 + 1);
    },
    120_000,
  );

  test("a save after one with effects", async () => {
    const broker = new NatsBroker({ url: server.urls ?? server.url, openWebSocket: trips.openWebSocket });
    app = broker;
    const saver = broker.queue("saver", LONG);
    await saver.open();
    await put(saver, "a");
    const [delivery] = await takeDue(saver, 1);
    const save = (more) => saver.settle([{ delivery, verdict: { kind: "save", ...more } }]);
    await save({
      saved: "1",
      enqueue: [{ queue: "saver", job: job("b", { delayMs: 60_000 }), dedupeWindowMs: 0 }],
    });
    await trips.quiet();
    expect(await trips.of(() => save({ saved: "2" }))).toBe(1);
  }, 120_000);

  test("from a signal to the run's code", async () => {
    const heard: number[] = [];
    const waiter = queue("waiter").workflow(async (run) => {
      for (const n of rounds) {
        await run.waitFor(`go${n}`, { timeout: "1h" });
        heard[n] ??= trips.count;
      }
    });
    const jobs = appOf(waiter);
    await jobs.start();
    const { id } = await jobs.enqueue(waiter, 0);
    const counts: number[] = [];
    for (const n of rounds) {
      await until("the run waits", async () => (await jobs.find(waiter, id))?.state === "delayed");
      await trips.quiet();
      const sentAt = trips.count;
      await jobs.signal(waiter, id, `go${n}`, n);
      await until("the run has heard", () => heard[n] !== undefined);
      counts.push(heard[n] - sentAt);
    }
    expect(median("a signal", counts)).toBeWithin(4, 8 + 1);
  }, 120_000);

  // An empty job's verdict and the worker's next pull may be counted as two trips.
  test.each([
    ["slow", 4],
    ["empty", 5],
  ])(
    "between two %s jobs of an ordered key",
    async (kind, most) => {
      const [begins, ends] = [[], []];
      const ordered = queue(`ordered-${kind}`).handle(
        async () => {
          begins.push(trips.count);
          if (kind === "slow") await trips.quiet();
          ends.push(trips.count);
        },
        { concurrency: 4, limits: { perKey: { ordered: true } } },
      );
      const jobs = appOf(ordered);
      await jobs.enqueueMany(
        ordered,
        rounds.map((body) => ({ body, key: "ada" })),
      );
      await jobs.start();
      await until("all have run", () => ends.length === ROUNDS);
      const counts = begins.slice(1).map((begin, at) => begin - ends[at]);
      expect(median(`an ordered key with ${kind} jobs`, counts)).toBeWithin(3, most + 1);
    },
    120_000,
  );
});
