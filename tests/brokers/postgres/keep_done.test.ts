import { expect, test } from "bun:test";
import pg from "pg";
import { ids, idsOf, put, settle, take } from "../../../adapters/conformance/steps.ts";
import { PostgresBroker } from "../../../adapters/postgres/mod.ts";
import { startPostgres } from "../../support/postgres_server.ts";

const ENTRIES_READ = `select sum(pg_stat_get_xact_tuples_returned(indexrelid))::int as n
  from pg_index where indrelid = 'eddy.jobs'::regclass`;

test("a batch of acks does not count the kept jobs once for each ack", async () => {
  await using stack = new AsyncDisposableStack();
  const server = stack.adopt(await startPostgres("autovacuum=off"), (one) => one.stop());
  // The counters belong to one connection.
  const pool = new pg.Pool({ connectionString: server.url, max: 1, idleTimeoutMillis: 0 });
  const client = stack.adopt(pool, (one) => one.end());
  const broker = new PostgresBroker({ client });
  const queue = broker.queue("kept", { leaseMs: 600_000, requestTimeoutMs: 60_000, dedupeWindowMs: 0 });
  const entriesRead = async () => (await client.query<{ n: number }>(ENTRIES_READ)).rows[0]!.n;
  const keep = { forMs: 600_000, most: 400 };
  const all = idsOf("job", 420);
  await queue.open();
  await put(queue, ...all);
  for (let n = 0; n < 4; n++) await settle(queue, await take(queue, 100), { kind: "ack", keep });
  const last = await take(queue);
  // A claim sometimes starts a vacuum of two statements, which must not land in the transaction below.
  for (let n = 0; n < 2; n++) await client.query("select 1");

  // Postgres resets these counters only between transactions.
  await client.query("begin");
  const before = await entriesRead();
  await settle(queue, last, { kind: "ack", keep });
  expect((await entriesRead()) - before).toBeLessThan(4 * keep.most);
  expect(ids(await queue.peek!("done", 1000))).toEqual(all.slice(20).reverse());
  await broker.close();
});
