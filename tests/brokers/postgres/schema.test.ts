/** The tables are created once, however many workers start together, and errors say what to do. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import postgres from "postgres";
import { brokerError } from "../../../adapters/postgres/errors.ts";
import { PostgresBroker } from "../../../adapters/postgres/mod.ts";
import { SCHEMA_VERSION } from "../../../adapters/postgres/sql/constants.ts";
import type { NewJob } from "../../../src/broker.ts";
import { BrokerRefusedError } from "../../../src/errors.ts";
import { type PostgresServer, startPostgres } from "../../support/postgres_server.ts";

const SETTINGS = { leaseMs: 10_000, requestTimeoutMs: 20_000, dedupeWindowMs: 0 };
const job = (id: string): NewJob => ({
  id,
  body: id,
  headers: {},
  priority: "normal",
  delayMs: 0,
  dedupe: false,
});

let server: PostgresServer;

beforeAll(async () => {
  server = await startPostgres();
});
afterAll(() => server.stop());

for (const isolation of ["read committed", "serializable"]) {
  test(`many workers create the tables at once in a database that is ${isolation}`, async () => {
    const sql = server.client(1);
    await sql.unsafe(`alter database postgres set default_transaction_isolation = '${isolation}'`);
    for (const number of ["one", "two", "three"]) {
      const schema = `${isolation.slice(0, 4)}_${number}`;
      const brokers = Array.from({ length: 12 }, () => server.connect({ schema }));
      const queues = brokers.map((broker) => broker.queue("jobs", SETTINGS));
      // Half of them begin with an enqueue.
      await Promise.all(
        queues.map((queue, n) => (n % 2 ? queue.enqueue(`r${n}`, [job(`j${n}`)]) : queue.open())),
      );
      const [first] = queues;
      expect((await first?.sizes?.())?.ready).toBe(6);
      await Promise.all(brokers.map((broker) => broker.close()));
    }
    await sql.unsafe("alter database postgres reset default_transaction_isolation");
    await sql.end();
  });
}

test("tables of a newer version are refused", async () => {
  const sql = server.client(1);
  const broker = new PostgresBroker({ client: sql, schema: "newer" });
  await broker.queue("jobs", SETTINGS).open();
  await sql.unsafe(`create or replace function newer.open(_name text, _args jsonb, out reply text) language sql
    as $$ select '{"version":1000}' $$`);
  const error = await broker
    .queue("jobs", SETTINGS)
    .open()
    .catch((thrown) => thrown);
  expect(error).toBeInstanceOf(BrokerRefusedError);
  expect(error.message).toContain(
    `version 1000, but this Eddy supports version ${SCHEMA_VERSION}. Update Eddy`,
  );
  await sql.end();
});

test("what would fail later is refused at once", async () => {
  const sql = server.client(1);
  await sql.unsafe("create database western encoding 'LATIN1' template template0");
  await sql.end();
  const client = postgres(server.url.replace(/postgres$/, "western"), { onnotice: () => {} });
  const western = new PostgresBroker({ client, endsClient: true });
  await expect(western.queue("jobs", SETTINGS).open()).rejects.toThrow("Use a database with UTF8");
  await western.close();
  const keyword = server.connect({ schema: "user" });
  await expect(keyword.queue("jobs", SETTINGS).open()).rejects.toThrow("is a keyword of SQL");
  await keyword.close();
});

test("a server that may lose jobs causes one warning", async () => {
  const unsafe = await startPostgres("fsync=off");
  const warnings: string[] = [];
  const broker = unsafe.connect({ onWarning: (text) => warnings.push(text) });
  await broker.queue("one", SETTINGS).open();
  await broker.queue("two", SETTINGS).open();
  expect(warnings).toEqual(["Postgres may lose jobs when its machine crashes. Set fsync = on"]);
  await broker.close();
  await unsafe.stop();
});

test("errors quote nothing that was sent, and say whether something may have changed", () => {
  const cases = [
    [{ code: "40P01" }, "Postgres answered with the error 40P01", true],
    [{ code: "ERR_POSTGRES_SERVER_ERROR", errno: "57P01" }, "Postgres answered with the error 57P01", false],
    [{ code: "25006" }, "Postgres answered with the error 25006: it is read-only, like a replica", true],
    [{ code: "ECONNREFUSED" }, "the connection to Postgres failed (ECONNREFUSED)", false],
    [{ code: "EPIPE" }, "the connection to Postgres failed (EPIPE)", false],
    [{ code: "28P01" }, "the server refuses the password", false],
  ] as const;
  for (const [fields, text, unchanged] of cases) {
    const error = brokerError("claim", Object.assign(new Error("SECRET"), fields));
    expect(error.message).toContain(`Cannot claim: ${text}`);
    expect(error.unchanged).toBe(unchanged);
    expect(Bun.inspect(error)).not.toContain("SECRET");
  }
});
