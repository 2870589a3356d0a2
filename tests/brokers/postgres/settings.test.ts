/** Eddy works with unusual settings of the database, the client and the queue. */
import { afterAll, beforeAll, beforeEach, expect, test } from "bun:test";
import postgres from "postgres";
import { drain, ids, idsOf, job, put, settle, take } from "../../../adapters/conformance/steps.ts";
import { PostgresBroker } from "../../../adapters/postgres/mod.ts";
import type { QueueRules } from "../../../src/broker.ts";
import { type PostgresServer, startPostgres } from "../../support/postgres_server.ts";

const SETTINGS = { leaseMs: 600_000, requestTimeoutMs: 60_000, dedupeWindowMs: 0 };
const MAX = Number.MAX_SAFE_INTEGER;

let server: PostgresServer;
let sql: postgres.Sql;

beforeAll(async () => {
  server = await startPostgres("wal_level=logical");
  sql = server.client();
});
beforeEach(async () => {
  await sql.unsafe("drop publication if exists everything; drop schema if exists eddy cascade");
});
afterAll(async () => {
  await sql.end();
  await server.stop();
});

async function open(name: string, rules: QueueRules = {}, dedupeWindowMs = 0) {
  const queue = new PostgresBroker({ client: sql }).queue(name, { ...SETTINGS, rules, dedupeWindowMs });
  await queue.open();
  return queue;
}

test("every table can be published for logical replication", async () => {
  await sql`create publication everything for all tables`;
  const queue = await open("jobs", { rate: { jobs: 100, perMs: 60_000 }, perKey: { ordered: true } });
  await put(queue, job("a", { key: "k" }), job("b", { key: "k" }));
  expect(ids(await drain(queue))).toEqual(["a", "b"]);
  const tables = await sql`select relname, relpersistence = 'p' and (relreplident = 'f'
      or exists (select from pg_index where indrelid = oid and indisprimary)) as is_fit
    from pg_class where relnamespace = 'eddy'::regnamespace and relkind = 'r'`;
  expect(tables.map(({ relname }) => relname)).toContain("jobs");
  expect(tables.filter(({ is_fit }) => !is_fit)).toEqual([]);
});

test.each([
  ["pascal", postgres.pascal],
  ["camel", postgres.camel],
  ["a prefix", { column: { from: (name: string) => `my_${name}` } }],
])("a client that renames columns: %s", async (_, transform) => {
  const client = postgres(server.url, { transform, onnotice: () => {} });
  const broker = new PostgresBroker({ client, endsClient: true });
  await client.begin((tx) => put(broker.within(tx).queue("jobs", SETTINGS), "a", "b"));
  const queue = broker.queue("jobs", SETTINGS);
  await queue.open();
  expect(await broker.queues(60_000)).toEqual(["jobs"]);
  expect(await take(queue, 1)).toMatchObject([{ body: "a" }]);
  expect(await queue.find!("a")).toMatchObject({ body: "a", state: "held" });
  expect(await queue.peek!("ready", 5)).toMatchObject([{ body: "b" }]);
  expect(await queue.moveOut!(5)).toMatchObject({ jobs: [{ body: "b" }] });
  expect(await broker.diagnostics(60_000).inspect!()).toHaveLength(2);
  await broker.close();
});

test.each<QueueRules>([
  {},
  { running: MAX, perKey: { running: MAX } },
  { rate: { jobs: MAX, perMs: MAX } },
  { perKey: { rate: { jobs: MAX, perMs: MAX } } },
])("the largest safe integer as a time, as a count and in the rules %j", async (rules) => {
  const queue = await open("jobs", rules, MAX);
  await put(queue, job("late", { delayMs: MAX }), "retried", job("kept", { dedupe: true, key: "k" }));
  await put(queue, job("next", { key: "k" }));
  await settle(queue, await take(queue, 1), { kind: "retry", delayMs: MAX });
  await settle(queue, await take(queue, 1), { kind: "ack", keep: { forMs: MAX, most: MAX } });
  expect(ids(await drain(queue))).toEqual(["next"]);
  expect(await queue.sizes!()).toMatchObject({ ready: 0, delayed: 2 });
  expect((await queue.find!("kept"))?.state).toBe("done");
});

test("an idle worker deletes expired rows, also those of queues without a worker", async () => {
  const idle = await open("idle");
  for (const queue of [idle, await open("left")]) {
    await put(queue, queue.name);
    await settle(queue, await take(queue), { kind: "ack", keep: { forMs: 1_000, most: 10 } });
  }
  await server.passMs(2_000);
  await take(idle);
  expect(await sql`select from eddy.jobs where id = 'idle'`).toHaveLength(0);
  await server.passMs(120_000);
  await take(idle);
  expect(await sql`select from eddy.jobs union all select from eddy.seen`).toHaveLength(0);
});

test("workers that keep jobs at the same time keep as many as asked, also after a manual delete", async () => {
  const queue = await open("jobs");
  const work = async () => {
    for (let some = await take(queue, 5); some.length > 0; some = await take(queue, 5))
      await settle(queue, some, { kind: "ack", keep: { forMs: 600_000, most: 50 } });
  };
  for (const prefix of ["first", "second"]) {
    await put(queue, ...idsOf(prefix, 300));
    await Promise.all([work(), work(), work()]);
    expect(await sql`delete from eddy.jobs returning id`).toHaveLength(50);
    await sql`select eddy.tidy()`;
  }
});
