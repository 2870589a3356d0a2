// needs: nats
/** Producers fill a server or an account through the plain URL. The jobs that were accepted still run. */
import { expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { eventually } from "../../support/eventually.ts";
import { NatsCluster } from "../../support/nats_cluster.ts";
import { sweep } from "../../support/nats_state.ts";
import { sized } from "../../support/sized.ts";
import { untilEmpty } from "../nats/keys/apps.ts";
import { startOwnNats } from "./nats_ways.ts";

const TIMEOUT_MS = 180_000;
const STORE_BYTES = 2_000_000;
const BODY_BYTES = sized(10_000, 5_000);
const OPTIONS = { concurrency: 8, backoff: () => 100 };

const accountOf = (bytes, permissions = "") => `no_auth_user: app
  accounts { APP { users: [{ user: app, password: app, ${permissions} }], jetstream { max_file: ${bytes} } } }`;
const LIMITS = {
  server: { maxFileStore: STORE_BYTES },
  "server of 2.10": { maxFileStore: STORE_BYTES, version: "2.10" },
  account: { config: accountOf(STORE_BYTES) },
};

const withId = (n) => ({ id: `job-${n}` });
const next = queue("next");
/** `handle` or `workflow` calls `end` once the job has done its work. The queue `next` does that itself. */
const KINDS = {
  ids: { optionsOf: withId },
  keys: { optionsOf: (n) => ({ key: `customer-${n % 5}` }) },
  reminders: { optionsOf: (n) => ({ ...withId(n), delay: 1 }) },
  retries: {
    optionsOf: withId,
    handle(job, end) {
      if (job.attempt === 1) throw new Error("The service is down");
      end(job);
    },
  },
  "follow-ups": { handle: (job) => job.enqueue(next, job.body) },
  // A finished run is kept with its body, and takes 1.6 kB more. The reserve holds that only for large runs.
  workflows: { optionsOf: withId, size: 40_000, workflow: (run, end) => run.step("only", () => end(run)) },
};

function appOn(nats, more = {}) {
  const app = createJobs({ broker: nats.server.url, requestTimeout: "10s", log() {}, ...more });
  return Object.assign(app, { [Symbol.asyncDispose]: () => app.close() });
}

function queuesFor(kind, ended) {
  const end = ({ body }) => void ended.push(body.n);
  const { handle = end, workflow } = KINDS[kind];
  const work = workflow
    ? queue("work").workflow((run) => workflow(run, end))
    : queue("work").handle((job) => handle(job, end), OPTIONS);
  return [work, next.handle(end, OPTIONS)];
}

/** Returns false if the job is refused for lack of room. */
async function offer(app, name, n, { optionsOf, size = BODY_BYTES } = {}) {
  try {
    await app.enqueue(queue(name), { n, text: "x".repeat(size) }, optionsOf?.(n));
    return true;
  } catch (error) {
    expect(error.message).toMatch(/storage of the NATS (server|account) is full\. Raise/);
    return false;
  }
}

/** Enqueues until a job is refused. Returns the numbers of the others. */
async function fill(app, name, kind, from = 0) {
  const accepted = [];
  for (let n = from; await offer(app, name, n, kind); n += 1) accepted.push(n);
  return accepted;
}

/** Each runs jobs until all accepted ones have ended. */
const RUNNERS = {
  async "a worker"(nats, queues, hasEnded) {
    await using worker = appOn(nats, { queues });
    await worker.start();
    await eventually(hasEnded, ({ left }) => left === 0);
    for (const { name } of queues) await untilEmpty(worker, name);
  },
  async drains(nats, queues, hasEnded) {
    const drain = async () => {
      await using cron = appOn(nats, { queues });
      await cron.drain();
      return hasEnded();
    };
    await eventually(drain, ({ left }) => left === 0);
  },
};

async function expectAllEnd(nats, runner, kind, accepted) {
  const ended = [];
  await RUNNERS[runner](nats, queuesFor(kind, ended), () => ({ left: accepted.length - ended.length }));
  expect(ended.toSorted((a, b) => a - b)).toEqual(accepted);
}

const usedBytes = async (nats) => (await nats.operator.api("INFO")).storage;

const CASES = Object.keys(KINDS).flatMap((kind) =>
  Object.keys(LIMITS).flatMap((limit) => Object.keys(RUNNERS).map((runner) => [kind, limit, runner])),
);

test.each(
  sized(
    CASES.filter((_, at) => at % 7 === 0),
    CASES,
  ),
)(
  "%s that have filled the %s end in %s, while another queue's producer takes all room that they free",
  async (kind, limit, runner) => {
    await using nats = await startOwnNats(LIMITS[limit]);
    await using producer = appOn(nats);
    const accepted = await fill(producer, "work", KINDS[kind]);
    expect(await usedBytes(nats)).toBeWithin(0.84 * STORE_BYTES, 0.89 * STORE_BYTES);
    await fill(producer, "other");
    let isOver = false;
    const offering = (async () => {
      for (; !isOver; await Bun.sleep(20)) await fill(producer, "other");
    })();
    await expectAllEnd(nats, runner, kind, accepted).finally(() => {
      isOver = true;
    });
    await offering;
  },
  TIMEOUT_MS,
);

test(
  "producers that each enqueue one job stop too, and again after the jobs have run",
  async () => {
    await using nats = await startOwnNats(LIMITS.server);
    const kind = { ...KINDS.keys, size: 20_000 };
    for (const from of [0, 1_000]) {
      const accepted = [];
      for (let n = from; ; n += 1) {
        await using producer = appOn(nats);
        if (!(await offer(producer, "work", n, kind))) break;
        accepted.push(n);
      }
      expect(await usedBytes(nats)).toBeWithin(0.84 * STORE_BYTES, 0.89 * STORE_BYTES);
      await expectAllEnd(nats, "a worker", "keys", accepted);
    }
  },
  TIMEOUT_MS,
);

test(
  "tiny jobs whose ended records outgrow the reserve say so, and go on after the sweep",
  async () => {
    await using nats = await startOwnNats(LIMITS.server);
    const [ended, logged] = [[], []];
    const log = (...line) => logged.push(JSON.stringify(line));
    const work = queue("work").handle(({ body }) => void ended.push(body.n), { ...OPTIONS, lease: "10s" });
    await using app = appOn(nats, { queues: [work], log, requestTimeout: undefined });
    const accepted = [];
    const fillUp = async () => {
      for (;;) {
        const numbers = Array.from({ length: 50 }, (_, at) => accepted.length + at);
        await app.enqueueMany(
          work,
          numbers.map((n) => ({ body: { n }, ...withId(n) })),
        );
        accepted.push(...numbers);
      }
    };
    await expect(fillUp()).rejects.toThrow("the remaining room is for workers");
    await app.start();
    await eventually(
      () => logged.join(),
      (text) => text.includes("The storage of the NATS server is full"),
    );
    await eventually(
      () => sweep(nats, "work", 1_000).then(() => ended.length),
      (length) => length >= accepted.length,
    );
    expect(ended.toSorted((a, b) => a - b)).toEqual(accepted);
  },
  TIMEOUT_MS,
);

test.each(["2.10", "newest"])(
  "on %s, a stream's size counts only as far as it is used, and the search for the limit changes no stream",
  async (version) => {
    await using nats = await startOwnNats({ ...LIMITS.server, version });
    const other = { name: "OTHER", subjects: ["other"], max_bytes: 0.9 * STORE_BYTES };
    expect((await nats.operator.api("STREAM.CREATE.OTHER", other)).error).toBeUndefined();
    await using producer = appOn(nats);
    await fill(producer, "work", { size: 20_000 });
    expect(await usedBytes(nats)).toBeWithin(0.84 * STORE_BYTES, 0.89 * STORE_BYTES);
    expect((await nats.operator.api("STREAM.INFO.EDDY_JOBS_work")).config.max_bytes).toBe(-1);

    await nats.operator.api("STREAM.DELETE.EDDY_JOBS_work");
    await eventually(() => offer(producer, "work", 0), Boolean);
    expect((await nats.operator.api("STREAM.INFO.EDDY_JOBS_work")).config.max_bytes).toBe(-1);
  },
  TIMEOUT_MS,
);

test(
  "jobs that have filled their account in a cluster end",
  async () => {
    // The account's limit is for all three replicas together.
    const config = Array(3).fill(accountOf(3 * STORE_BYTES));
    await using stack = new AsyncDisposableStack();
    const cluster = stack.adopt(await NatsCluster.start("newest", { config }), (one) => one.stop());
    const nats = { server: cluster.nodes[0] };
    await using producer = appOn(nats);
    const accepted = await fill(producer, "work", KINDS.keys);
    expect(accepted.length * BODY_BYTES).toBeGreaterThan(0.7 * STORE_BYTES);
    await expectAllEnd(nats, "a worker", "keys", accepted);
  },
  TIMEOUT_MS,
);

test.each([
  { backlog: 0, requests: 0 },
  { backlog: 200_000, requests: 0 },
  { backlog: 2_000_000, requests: 3 },
])(
  "a new producer on a server of 1 GB takes $requests more requests behind $backlog bytes",
  async (wanted) => {
    await using nats = await startOwnNats({ maxFileStore: 1e9 });
    await using earlier = appOn(nats);
    await offer(earlier, "work", 0, { size: wanted.backlog });
    const heard = [];
    const subjects = ["$JS.API.INFO", "$JS.API.STREAM.CREATE.*"];
    for (const subject of subjects)
      nats.operator.nc.subscribe(subject, { callback: () => heard.push(subject) });
    await nats.operator.nc.flush();
    await using producer = appOn(nats);
    expect(await offer(producer, "work", 1)).toBe(true);
    await nats.operator.nc.flush();
    expect(heard).toHaveLength(wanted.requests);
  },
);

test("a producer that may not read the account's limits says so, and enqueues until the server refuses", async () => {
  const denial = 'permissions: { publish: { deny: "$JS.API.INFO" } }';
  await using nats = await startOwnNats({ config: accountOf(STORE_BYTES, denial) });
  const logged = [];
  await using producer = appOn(nats, { log: (...line) => logged.push(JSON.stringify(line)) });
  const accepted = await fill(producer, "work", { size: 20_000 });
  expect(accepted.length * 20_000).toBeGreaterThan(0.95 * STORE_BYTES);
  expect(logged).toEqual([expect.stringMatching(/cannot keep room for workers.*publish \$JS\.API\.INFO/)]);
});
