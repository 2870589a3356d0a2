/** Shared enqueues keep out of transactions, and Postgres reports only the changes of watched jobs. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import pg from "pg";
import { PostgresBroker } from "../../adapters/postgres/mod.ts";
import { idsOf, put, settle, take } from "../../conformance/steps.ts";
import { bunPlatform } from "../../runtimes/bun/platform.ts";
import { Producer, queue } from "../../src/mod.ts";
import { testNotifiedWaits } from "../support/notified.ts";
import { type PostgresServer, startPostgres } from "../support/postgres_server.ts";
import { until } from "../support/until.ts";

const platform = bunPlatform();
const KEEP = { kind: "ack", keep: { forMs: 60_000, most: 1_000 } } as const;
let server: PostgresServer;

beforeAll(async () => {
  server = await startPostgres();
});
afterAll(() => server.stop());

testNotifiedWaits("Postgres", () => server.connect());

test("only pools share requests, because other clients may be in a transaction", async () => {
  const sql = server.client();
  const shares = (client: never) => new PostgresBroker({ client }).capabilities.has("sharing");
  const clients = [sql, new pg.Pool(), new pg.Client(), async () => []] as never[];
  expect(clients.map(shares)).toEqual([true, true, false, false]);
  const broker = new PostgresBroker({ client: sql });
  expect(await sql.begin(async (tx) => broker.within(tx).capabilities.has("sharing"))).toBe(false);
  await sql.end();
});

test("calls do not wait for one whose id an open transaction holds", async () => {
  const sql = server.client(10);
  const work = queue("held-id");
  const producer = new Producer({
    broker: new PostgresBroker({ client: sql }),
    platform,
    requestTimeoutMs: 60_000,
  });
  await producer.enqueue(work, 0);
  const blocked: Promise<{ duplicate: boolean }>[] = [];
  await sql.begin(async (tx) => {
    await producer.with(tx).enqueue(work, 1, { id: "x" });
    for (const id of ["a", "b", "c"]) {
      blocked.push(producer.enqueue(work, 2, { id: "x" }));
      expect(await producer.enqueue(work, 3, { id })).toEqual({ id, duplicate: false });
      blocked.push(producer.enqueue(work, 2, { id: "x" }));
      await Bun.sleep(10);
    }
    await producer.enqueue(work, 4);
  });
  expect((await Promise.all(blocked)).map(({ duplicate }) => duplicate)).toEqual(Array(6).fill(true));
  await sql.end();
});

test("only the watched job of a batch sends a notification", async () => {
  const [broker, sql] = [server.connect(), server.client()];
  const opened = broker.queue("batch", { leaseMs: 60_000, requestTimeoutMs: 30_000, dedupeWindowMs: 0 });
  await opened.open();
  await put(opened, ...idsOf("a", 20));
  const held = await take(opened);
  const watch = await opened.watchJob!("a7", { endsOnly: true, forMs: 60_000, onChange: () => {} });
  const payloads: string[] = [];
  await sql.listen("eddy_wake", (payload) => payloads.push(payload));
  await opened.settle(held.map((delivery) => ({ delivery, verdict: { kind: "save", saved: "1" } })));
  await settle(opened, held, KEEP);
  await sql.notify("eddy_wake", "last");
  await until("all have arrived", () => payloads.includes("last"));
  expect(payloads).toEqual([expect.stringMatching(/^ batch -?\d+ e$/), "last"]);
  await watch.close();
  await Promise.all([broker.close(), sql.end()]);
});

test("a pool can end after a wait, without closing the broker", async () => {
  const pool = new pg.Pool({ connectionString: server.url });
  const producer = new Producer({ broker: new PostgresBroker({ client: pool }), platform });
  const { id } = await producer.enqueue(queue("pool"), null);
  const result = producer.result(queue("pool"), id, { timeoutMs: 300 });
  expect(await result.catch((error) => error.code)).toBe("result-timeout");
  await pool.end();
});
