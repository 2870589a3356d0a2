// needs: postgres, redis
/** Drains of `eddy/app` whose queues a survey finds idle. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "bun:test";
import { createJobs, every, queue, schedules } from "../../../runtimes/app/mod.ts";
import { pageAt } from "../../support/pages.ts";
import { type PostgresServer, startPostgres } from "../../support/postgres_server.ts";
import { redisForFile } from "../../support/redis_fixture.ts";
import { until } from "../../support/until.ts";

const HOUR = 3_600_000;
const redis = redisForFile();
let server: PostgresServer;
let sql: ReturnType<PostgresServer["client"]>;

beforeAll(async () => {
  server = await startPostgres("shared_preload_libraries=pg_stat_statements");
  sql = server.client(1);
  await sql`create extension pg_stat_statements`;
});
beforeEach(() => Promise.all([sql`drop schema if exists eddy cascade`, redis.server.command("FLUSHALL")]));
afterAll(async () => {
  await sql.end();
  await server.stop();
});

type Options = Parameters<typeof createJobs>[0];
type Jobs = ReturnType<typeof createJobs>;

/** Does the work in a new instance of the app. */
async function cold<T>(options: Options, work: (jobs: Jobs) => Promise<T>): Promise<T> {
  const jobs = createJobs({ log() {}, ...options });
  return await work(jobs).finally(() => jobs.close());
}
const drain = (jobs: Jobs) => jobs.drain();

/** Returns how many statements the server has run for the work. */
async function statementsOf(work: () => Promise<unknown>): Promise<number> {
  await sql`select pg_stat_statements_reset()`;
  await work();
  const [row] = await sql`select coalesce(sum(calls), 0)::int as calls from pg_stat_statements
    where query not like '%pg_stat_statements%'`;
  return row?.calls;
}

const sleepers = queue("sleepers").workflow((run) => run.sleep("nap", "2h"));
const plain = (length: number) => Array.from({ length }, (_, n) => queue(`q${n}`).handle(() => {}));

test.each([1, 10, 30])(
  "on Postgres, %d idle queues, a sleeping run and a schedule take one statement, also in a cold start",
  async (length) => {
    const queues = plain(length);
    const options = {
      broker: server.url,
      queues: [...queues, sleepers],
      schedules: schedules(every("nightly", "1000d", queues[0]!, null)),
    };
    await cold(options, (jobs) => jobs.enqueue(sleepers, null).then(() => jobs.drain()));
    await cold(options, async (jobs) => {
      for (const _ of ["cold", "warm"]) expect(await statementsOf(() => jobs.drain())).toBe(1);
      expect(await jobs.drain()).toMatchObject({ jobs: 0, stopped: "empty", left: 1, leftDelayed: 1 });
    });
  },
);

test("on Postgres, the manual has the statements of ten queues", async () => {
  const queues = plain(10);
  const options = { broker: server.url, queues };
  await cold(options, drain);
  const counts = await cold(options, async (jobs) => ({
    "an empty drain in a cold start": await statementsOf(() => jobs.drain()),
    "an empty drain": await statementsOf(() => jobs.drain()),
    "a job, with its enqueue and its drain": await statementsOf(() =>
      jobs.enqueue(queues[3]!, null).then(() => jobs.drain()),
    ),
  }));
  const page = pageAt("docs/reference/costs.md").text.replace(/ +/g, " ");
  for (const [what, count] of Object.entries(counts)) expect(page).toContain(`| ${what} | ${count} |`);
});

test("on Postgres, an idle drain deletes expired results", async () => {
  const kept = queue("kept").handle(() => 1, { keepDone: { for: "1h" } });
  const options = { broker: server.url, queues: [kept] };
  await cold(options, (jobs) => jobs.enqueue(kept, null).then(() => jobs.drain()));
  expect(await sql`select from eddy.jobs`).toHaveLength(1);
  await sql`update eddy.jobs set due_at = 1`;
  await cold(options, drain);
  expect(await sql`select from eddy.jobs`).toHaveLength(0);
});

describe.each([
  ["Postgres", () => server.connect()],
  ["Redis", () => redis.connect()],
])("on %s", (_, broker) => {
  test("nextDueMs is that of a sleep or a schedule, and not that of a sweep", async () => {
    const large = queue("large").workflow(async (run) => {
      for (const name of "abcd") await run.step(name, () => "x".repeat(90_000));
      await run.sleep("nap", "2h");
    });
    const options = { broker, queues: [large] };
    const first = await cold(options, (jobs) => jobs.enqueue(large, null).then(() => jobs.drain()));
    for (const { nextDueMs } of [first, await cold(options, drain)])
      expect(nextDueMs).toBeWithin(1.9 * HOUR, 2 * HOUR + 1_000);

    const queues = plain(1);
    const scheduled = { broker, queues, schedules: schedules(every("rare", "1000d", queues[0]!, null)) };
    const [opened, idle] = [await cold(scheduled, drain), await cold(scheduled, drain)];
    expect(opened.nextDueMs).toBeGreaterThan(0);
    expect(Math.abs(idle.nextDueMs! - opened.nextDueMs!)).toBeLessThan(60_000);
  });

  test("a deploy brings keepDead, rules and schedules to an idle queue", async () => {
    let ticks = 0;
    const mails = queue<string>("mails");
    const handler = ({ body }: { body: string }) => {
      if (body !== "tick") throw new Error("No luck");
      ticks += 1;
    };
    const deploy = async (more: object, rest: Partial<Options> = {}) => {
      const options = { broker, queues: [mails.handle(handler, { maxAttempts: 1, ...more })], ...rest };
      await cold(options, drain);
      return options;
    };
    await cold(await deploy({}), async (jobs) => {
      for (const body of ["a", "b", "c"]) await jobs.enqueue(mails, body);
      await jobs.drain();
      await jobs.drain();
    });
    const trimmed = await deploy({ keepDead: { most: 1 } });
    await cold(trimmed, drain);
    expect(await cold(trimmed, (jobs) => jobs.counts(mails))).toMatchObject({ failed: 1 });

    await deploy({ limits: { running: 3 } });
    const connected = broker();
    const opened = connected.queue("mails", { leaseMs: HOUR, requestTimeoutMs: HOUR, dedupeWindowMs: 0 });
    await opened.open();
    expect((await opened.sizes?.())?.rules).toEqual({ running: 3 });
    await connected.close();

    const rest = { schedules: schedules(every("tick", "1s", mails, "tick")) };
    const options = { broker, queues: [mails.handle(handler, { limits: { running: 3 } })], ...rest };
    const once = (jobs: Jobs) => jobs.drain({ budget: { maxWait: 0 } });
    await until("the schedule has run twice", () => cold(options, once).then(() => ticks >= 2));
  });
});
