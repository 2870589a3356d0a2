/** Eddy works under the rules of Hyperdrive, Supabase and Neon, which are modelled on a real server. */
import { afterAll, expect, test } from "bun:test";
import pg from "pg";
import { ACK, ids, put, settle, take } from "../../../adapters/conformance/steps.ts";
import { PostgresBroker, type PostgresBrokerOptions } from "../../../adapters/postgres/mod.ts";
import { withHyperdriveCache } from "../../support/hyperdrive_cache.ts";
import { startPostgres } from "../../support/postgres_server.ts";

const server = await startPostgres();
/** Has one connection, so that `set role` applies to the broker too. */
const database = new pg.Pool({ connectionString: server.url, max: 1, idleTimeoutMillis: 0 });
const listener = server.client();
afterAll(async () => {
  await Promise.all([database.end(), listener.end()]);
  await server.stop();
});

async function open(options: Partial<PostgresBrokerOptions>) {
  const broker = new PostgresBroker({ client: database, onWarning: () => {}, ...options });
  const queue = broker.queue("jobs", { leaseMs: 1000, requestTimeoutMs: 60_000, dedupeWindowMs: 0 });
  await queue.open();
  const setClock = (ms: number) =>
    database.query(`create or replace function ${options.schema}.clock() returns bigint return ${ms}`);
  await setClock(0);
  return { broker, queue, setClock };
}

test("Hyperdrive's cache swallows no renewal, pause or read", async () => {
  const { broker, queue, setClock } = await open({ client: withHyperdriveCache(database), schema: "cached" });
  await put(queue, "long");
  await take(queue, 1, "lease");
  for (const ms of [900, 1800, 2700]) {
    await setClock(ms);
    await queue.renew(["lease"]);
    expect(await take(queue)).toEqual([]);
  }
  for (const paused of [true, false, true]) {
    await (paused ? queue.pause!() : queue.resume!());
    expect(await queue.sizes!()).toMatchObject({ paused });
  }
  expect(await broker.queues(60_000)).toEqual(["jobs"]);
  await database.query("insert into cached.queues (name) values ('more')");
  expect(await broker.queues(60_000)).toEqual(["jobs", "more"]);
});

test("the roles of Supabase's web API cannot reach jobs in the schema public", async () => {
  await database.query(`create role anon; create role authenticated;
    alter default privileges in schema public grant all on tables to anon, authenticated;
    alter default privileges in schema public grant all on sequences to anon, authenticated;
    alter default privileges in schema public grant all on functions to anon, authenticated;
    create table public.posts (title text)`);
  const { queue } = await open({ schema: "public" });
  await put(queue, "private");
  const granted = await database.query(
    "select relname from pg_class where relacl::text ~ 'anon|authenticated'",
  );
  expect(granted.rows).toEqual([{ relname: "posts" }]);

  const heard: string[] = [];
  const last = Promise.withResolvers<void>();
  await listener.listen("public_wake", (text) => (text === "last" ? last.resolve() : void heard.push(text)));
  await database.query("set role anon");
  await expect(queue.peek!("ready", 1)).rejects.toThrow("the user lacks a right");
  // The pool has replaced its connection after that error.
  await database.query("set role anon");
  await database.query(`select announce(json_populate_record(null::queues, '{"name":"jobs"}'), 'private')`);
  await database.query("reset role; notify public_wake, 'last'");
  await last.promise;
  expect(heard).toEqual([]);
  expect(ids(await take(queue))).toEqual(["private"]);
});

test("over HTTP, deleting expired rows costs no request", async () => {
  const { broker, queue, setClock } = await open({
    schema: "counted",
    isHttp: true,
    // The server's random number decides which claim cleans up.
    client: async (text, params) =>
      (await database.query<{ reply?: string }>(text, params)).rows.map((row) => ({
        ...row,
        reply: row.reply?.replace(/"random" : [^}]+/, '"random":0'),
      })),
  });
  await put(queue, "a");
  await setClock(3_600_000);
  const before = broker.requests;
  expect(await settle(queue, await take(queue), ACK)).toEqual(["done"]);
  expect((await database.query("select from counted.seen")).rows).toEqual([]);
  expect(broker.requests - before).toBe(2);
});
