// needs: postgres, pgbouncer
import { afterAll, beforeAll, expect, test } from "bun:test";
import type { Sql } from "postgres";
import { PostgresBroker } from "../../../../adapters/postgres/mod.ts";
import { startPgBouncer } from "../../../support/pgbouncer.ts";
import { type PostgresServer, startPostgres } from "../../../support/postgres_server.ts";
import { startEddy } from "../../../surfaces/cli/process.ts";
import {
  examine,
  expectNoTraces,
  expectProblems,
  leaveScratchBehind,
  queueWithJobs,
  runDoctor,
  SERVER_CHECKS,
} from "./examine.ts";

let server: PostgresServer;
let sql: Sql;
beforeAll(async () => {
  server = await startPostgres();
  sql = server.client(1);
});
afterAll(async () => {
  await sql.end();
  await server.stop();
});

const connect = (schema = "eddy") => new PostgresBroker({ client: sql, schema, listen: false });

test("a sound database passes every check, and keeps only the user's rows", async () => {
  await queueWithJobs(connect(), "emails");
  const tables = await sql`select tablename from pg_tables where schemaname = 'eddy'`.values();
  const rows = () => Promise.all(tables.map(async ([name]) => [...(await sql.unsafe(`table eddy.${name}`))]));
  const before = await rows();
  await expectNoTraces(connect(), rows, SERVER_CHECKS);
  await leaveScratchBehind(connect());
  const { code, out, findings } = await runDoctor(["--broker", server.url.replace("@", ":secret@")]);
  expect(findings.filter(({ status }) => status !== "ok")).toEqual([]);
  expect([code, out.includes("secret"), await rows()]).toEqual([0, false, before]);
});

test("a pooler in transaction mode loses wake-ups", async () => {
  const pooler = await startPgBouncer(server);
  const { findings } = await runDoctor(["--broker", `${pooler.url}?prepare=false`]).finally(() =>
    pooler.stop(),
  );
  expectProblems(findings, /^warning wake-ups: .*direct connection/);
});

test("Ctrl-C in the middle of a check still deletes the scratch queue", async () => {
  await queueWithJobs(connect(), "emails");
  const other = server.client(1);
  await other.unsafe("begin; lock table eddy.leases in share mode");
  await using command = startEddy(["doctor", "--broker", server.url]);
  while ((await sql`select 1 from pg_locks where not granted`).length === 0) await Bun.sleep(20);
  expect(await connect().queues(20_000)).toHaveLength(2);
  command.signal("SIGINT");
  await other.end();
  expect((await command.ended()).code).toBe(130);
  expect(await connect().queues(20_000)).toEqual(["emails"]);
});

test("a schema that visitors can read, until the fix is applied", async () => {
  await sql.unsafe(`create role anon; create schema api; grant usage on schema api to anon`);
  await queueWithJobs(connect("api"), "emails");
  await sql.unsafe("grant select on api.jobs to anon; alter table api.jobs disable row level security");
  expectProblems(await examine(connect("api")), /^failed exposure: .*`revoke all on schema api from anon`/);
  await sql`revoke all on schema api from anon`;
  expectProblems(await examine(connect("api")));
});

test("settings that lose commits, except for Neon's fsync", async () => {
  const unsafe = await startPostgres("fsync=off", "synchronous_commit=off");
  try {
    const findings = async (query: string) => (await runDoctor(["--broker", unsafe.url + query])).findings;
    expectProblems(await findings(""), /^warning durability: .*Set fsync = on and synchronous_commit = on$/);
    expectProblems(await findings("?neon.timeline_id=1"), /Set synchronous_commit = on$/);
  } finally {
    await unsafe.stop();
  }
});
