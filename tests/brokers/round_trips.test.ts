// needs: redis, nats
/**
 * The round trips, one after another, of each call and upkeep that handles many jobs, keys or schedules.
 * `VERBOSE=1` prints the counts. The limits leave room for scripts that Redis has yet to load, for reads that
 * NATS makes on a timer, and for a drain's claims, whose size follows the clock.
 */
import { afterAll, describe, expect, test } from "bun:test";
import { NatsBroker } from "../../adapters/nats/mod.ts";
import { createJobs, every, jobFor, PermanentError, queue, schedules } from "../../runtimes/app/mod.ts";
import { startRedisOverHttp } from "../support/gateway.ts";
import { startNats } from "../support/nats_server.ts";
import { RoundTrips } from "../support/round_trips.ts";

const COUNT = 100;
const many = <T>(make: (n: number) => T, length = COUNT) => Array.from({ length }, (_, n) => make(n));
const IDS = many((n) => `j${n}`);
const LATER = { delay: "1h" };
const WIDE = { concurrency: 150 };

const trips = new RoundTrips();
const [redis, nats] = await Promise.all([startRedisOverHttp(), startNats()]);
afterAll(() => Promise.all([redis.stop(), nats.stop(), trips[Symbol.dispose]()]));
const BROKERS = {
  Redis: () => redis.connect(),
  NATS: () => new NatsBroker({ url: nats.url, openWebSocket: trips.openWebSocket }),
};

let apps = 0;

/** Returns an app whose plain jobs fail if their body says so, and whose runs sleep. */
function appOn(broker, options = {}) {
  const name = `q${apps++}`;
  const work = queue(name).handle(
    ({ body }) => {
      if (body === "retry") throw new Error("Status 503");
      if (body === "fail") throw new PermanentError("Refused");
    },
    { ...WIDE, ...options },
  );
  const runs = queue(`${name}-runs`).workflow((run) => run.sleep("nap", "1h"), WIDE);
  const open = (queues) => createJobs({ broker, queues, schedules: schedules(), log() {} });
  const [jobs, flows] = [open([work]), open([runs])];
  const add = (more: (n: number) => object = () => ({}), options = {}) =>
    jobs.enqueueMany(
      work,
      many((n) => ({ body: n, ...more(n) })),
      options,
    );
  return {
    ...{ jobs, work, flows, runs, add },
    addWithIds: () => add((n) => ({ id: IDS[n], ...LATER })),
    async bury(more: (n: number) => object = () => ({ key: "ada" })) {
      await add((n) => ({ body: "fail", ...more(n) }));
      while ((await jobs.counts(work)).failed < COUNT) await jobs.drain();
    },
    async addSleepers() {
      await flows.enqueueMany(
        runs,
        many((body) => ({ body, tags: ["ada"] })),
      );
      while ((await flows.counts(runs)).delayed < COUNT) await flows.drain();
    },
    setAll: (options = {}, length = COUNT) =>
      Promise.all(many((n) => jobs.schedules.set(every(`s${n}`, "1h", work, n, options)), length)),
    [Symbol.asyncDispose]: async () => void (await Promise.all([jobs.close(), flows.close()])),
  };
}
type App = ReturnType<typeof appOn>;

/** Sets 150 schedules that have run once, and are due again. */
async function secondOccurrence({ jobs, setAll }: App, options = {}) {
  await setAll({ ...options, start: new Date(Date.now() - 2_000) }, 150);
  expect((await jobs.drain()).acked).toBe(150);
  await setAll({ ...options, start: new Date(Date.now() - 1_000) }, 150);
}

const byKey = (action) => async (app: App) =>
  expect(await app.jobs.bulk(action, { key: "ada" })).toEqual({ changed: COUNT, refused: [] });
const atOnce = (method) => (app: App) => Promise.all(IDS.map((id) => app.jobs[method](app.work, id)));
const drainsSchedules = async ({ jobs }: App) => expect((await jobs.drain()).acked).toBe(150);

interface Row {
  /** The most round trips on Redis over HTTP and on NATS. */
  readonly most: [number, number];
  readonly options?: object;
  before?(app: App): Promise<unknown>;
  call(app: App): Promise<unknown>;
}

const TABLE: Record<string, Row> = {
  enqueueMany: { most: [3, 4], call: (app) => app.add() },
  "enqueueMany with ids": { most: [3, 11], call: (app) => app.addWithIds() },
  "enqueueMany with keys": { most: [3, 18], call: (app) => app.add((n) => ({ key: `k${n}` })) },
  "enqueueMany with debouncing": {
    most: [3, 28],
    call: (app) => app.add((n) => ({ id: IDS[n], unique: "latest", ...LATER })),
  },
  "enqueueMany with a group": {
    most: [3, 14],
    call: (app) => app.add(undefined, { whenDone: jobFor(app.work, 0) }),
  },
  "enqueue, at once": {
    most: [3, 4],
    call: ({ jobs, work }) => Promise.all(many((n) => jobs.enqueue(work, n))),
  },
  "find, at once": { most: [5, 10], before: (app) => app.addWithIds(), call: atOnce("find") },
  "runNow, at once": { most: [5, 15], before: (app) => app.addWithIds(), call: atOnce("runNow") },
  "cancel, at once": { most: [5, 16], before: (app) => app.addWithIds(), call: atOnce("cancel") },
  "limitKey, at once": {
    most: [5, 16],
    call: ({ jobs, work }) => Promise.all(IDS.map((key) => jobs.limitKey(work, key, { running: 1 }))),
  },
  "pauseKey, at once": {
    most: [7, 12],
    call: ({ jobs, work }) => Promise.all(IDS.map((key) => jobs.pauseKey(work, key))),
  },
  "peek by key": {
    most: [5, 35],
    before: (app) => app.add(() => ({ key: "ada" })),
    call: ({ jobs, work }) => jobs.peek(work, { state: "ready", key: "ada", limit: COUNT }),
  },
  "clear delayed jobs": {
    most: [10, 80],
    before: (app) => app.addWithIds(),
    call: async ({ jobs, work }) => expect(await jobs.clear(work, { state: "delayed" })).toBe(COUNT),
  },
  retryNow: {
    most: [8, 20],
    options: { backoff: () => 3_600_000 },
    async before({ add, jobs, work }) {
      await add(() => ({ body: "retry" }));
      while ((await jobs.counts(work)).delayed < COUNT) await jobs.drain();
    },
    call: async ({ jobs, work }) => expect((await jobs.retryNow(work)).changed).toBe(COUNT),
  },
  "redrive all": {
    most: [5, 22],
    before: (app) => app.bury(),
    call: async ({ jobs, work }) => expect((await jobs.redrive(work)).redriven).toBe(COUNT),
  },
  // This grows with each id, because the ids are redriven in the order given, and absent ones are named.
  "redrive ten ids": {
    most: [13, 80],
    before: (app) => app.bury((n) => ({ id: IDS[n] })),
    call: async ({ jobs, work }) =>
      expect((await jobs.redrive(work, { ids: IDS.slice(0, 10) })).redriven).toBe(10),
  },
  "redrive by key": { most: [7, 28], before: (app) => app.bury(), call: byKey("redrive") },
  "delete by key": { most: [7, 20], before: (app) => app.bury(), call: byKey("delete") },
  "cancel ready jobs by key": {
    most: [20, 75],
    before: (app) => app.add(() => ({ key: "ada" })),
    call: byKey("cancel"),
  },
  "cancel delayed jobs with ids by key": {
    most: [20, 50],
    before: (app) => app.add((n) => ({ key: "ada", id: IDS[n], ...LATER })),
    call: byKey("cancel"),
  },
  "list runs": {
    most: [5, 12],
    before: (app) => app.addSleepers(),
    call: async ({ flows }) => expect((await flows.list({ limit: COUNT })).runs).toHaveLength(COUNT),
  },
  "cancel sleeping runs by tag": {
    most: [60, 250],
    before: (app) => app.addSleepers(),
    call: async ({ flows }) => expect((await flows.bulk("cancel", { tag: "ada" })).changed).toBe(COUNT),
  },
  "schedules.set, at once": { most: [9, 22], call: (app) => app.setAll() },
  "schedules.list": {
    most: [5, 6],
    before: (app) => app.setAll(),
    call: async ({ jobs, work }) => expect(await jobs.schedules.list(work)).toHaveLength(COUNT),
  },
  "schedules.remove, at once": {
    most: [6, 12],
    before: (app) => app.setAll(),
    call: ({ jobs, work }) => Promise.all(many((n) => jobs.schedules.remove(work, `s${n}`))),
  },
  "a drain of 150 due schedules": { most: [30, 40], before: secondOccurrence, call: drainsSchedules },
  'the same with overlap: "skip"': {
    most: [30, 70],
    before: (app) => secondOccurrence(app, { overlap: "skip" }),
    call: drainsSchedules,
  },
  "a drain of jobs with 100 keys": {
    most: [25, 40],
    before: (app) => app.add((n) => ({ key: `k${n}` })),
    call: async ({ jobs }) => expect((await jobs.drain()).acked).toBe(COUNT),
  },
  // On NATS this grows with each job, which is checked for unread signals just before it is deleted.
  "a drain of failing jobs, with keepDead": {
    most: [50, 650],
    options: { keepDead: { most: 1 } },
    before: (app) => app.add(() => ({ body: "fail" })),
    call: async ({ jobs, work }) => {
      await jobs.drain();
      expect((await jobs.counts(work)).failed).toBe(1);
    },
  },
};

describe.each(Object.keys(BROKERS))("%s", (kind) => {
  test.each(Object.keys(TABLE))("%s", async (name) => {
    const { most, options, before, call } = TABLE[name];
    await using app = appOn(BROKERS[kind], options);
    await app.jobs.counts(app.work);
    await before?.(app);
    const count = await trips.of(() => call(app));
    if (process.env.VERBOSE) console.log(`${kind}, ${name}: ${count}`);
    expect(count).toBeWithin(1, most[kind === "Redis" ? 0 : 1] + 1);
  });
});
