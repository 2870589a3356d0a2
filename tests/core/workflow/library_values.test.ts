// needs: postgres
import { afterAll, expect, test } from "bun:test";
import { Decimal } from "@prisma/client/runtime/client";
import { APICallError } from "ai";
import axios from "axios";
import { SQL } from "bun";
import { drizzle } from "drizzle-orm/node-postgres";
import { pgTable, text } from "drizzle-orm/pg-core";
import { Kysely, PostgresDialect } from "kysely";
import pg from "pg";
import postgres from "postgres";
import Stripe from "stripe";
import { shownValue } from "../../../src/define/shown_value.ts";
import { encodeValue } from "../../../src/define/values.ts";
import { plainError } from "../../../src/util/plain_error.ts";
import { LIBRARIES } from "../../support/postgres_libraries.ts";
import { startPostgres } from "../../support/postgres_server.ts";
import { app } from "./app.ts";

const SECRET = "hunter2";
const server = await startPostgres();
const address = new URL(server.url);
address.password ||= SECRET;
const pool = new pg.Pool({ connectionString: address.href });
const sql = postgres(address.href);
const bun = new SQL(address.href, { max: 1 });
const db = drizzle(pool);
const kysely = new Kysely<{ users: { password: string } }>({ dialect: new PostgresDialect({ pool }) });
const users = pgTable("users", { password: text() });
await sql`create table users (password text)`;
const prisma = await LIBRARIES.Prisma!(address.href);
await sql`alter table users add name text`;
// biome-ignore lint/suspicious/noExplicitAny: the client's types are generated when the test runs
const models = prisma.client as any;
const headers = { "set-cookie": SECRET, authorization: SECRET };
const subscription = { id: "sub", items: { data: [{ price: { unit_amount_decimal: "1.5" } }] } };
const http = Bun.serve({
  hostname: "127.0.0.1",
  port: 0,
  fetch: ({ url, method }) =>
    url.includes("bad")
      ? Response.json(
          { error: { message: "No", payment_intent: { client_secret: SECRET } } },
          { status: 402, headers },
        )
      : Response.json(method === "POST" ? subscription : { data: [subscription] }, { headers }),
});
const signed = `${http.url}?signature=${SECRET}`;
const stripe = new Stripe(SECRET, {
  host: "127.0.0.1",
  port: http.port!,
  protocol: "http",
  telemetry: false,
});
afterAll(async () => {
  await Promise.all([pool.end(), sql.end(), bun.end(), prisma.end(), http.stop(true)]);
  await server.stop();
});

function returns<T>(
  name: string,
  call: () => PromiseLike<T>,
  kept: (value: T) => unknown,
  lost?: (value: T) => unknown,
) {
  test(`a step returns the result of ${name}`, async () => {
    const value = await call();
    const one = await app("worker", async (run, { see }) => see(await run.step("call", () => value)));
    const job = await one.after();
    expect([job.failure, job.state]).toEqual([undefined, "done"]);
    expect(encodeValue(value, "It") + JSON.stringify(shownValue(job)) + Bun.inspect(one.seen)).not.toContain(
      SECRET,
    );
    expect(JSON.stringify(await one.jobs.journal(one.runs, "r"))).not.toContain(SECRET);
    for (const copy of [one.seen[0], await one.jobs.result(one.runs, "r")] as T[]) {
      expect(kept(copy)).toEqual(kept(value));
      if (lost) expect(() => lost(copy)).toThrow(/step "call".*was not stored/i);
    }
  });
}

const SELECT = "select 'a'::bytea as password, interval '1 day' as span";
const row = { password: "mine" };
returns(
  "pg",
  () => pool.query(SELECT),
  ({ rows }) => [rows[0].password, rows[0].span.days],
  ({ rows }) => rows[0].span.toISO(),
);
returns(
  "postgres",
  () => sql.unsafe(SELECT),
  (rows) => [...rows],
  (rows) => rows.state,
);
returns(
  "Bun.SQL",
  () => bun.unsafe<(typeof row)[]>(SELECT),
  (rows) => rows.map((one) => one.password),
);
returns(
  "Drizzle's insert",
  () => db.insert(users).values(row),
  (result) => result.rowCount,
);
returns(
  "Drizzle's update",
  () => db.update(users).set(row),
  (result) => result.rowCount,
);
returns(
  "Drizzle's select",
  () => db.select().from(users),
  (rows) => rows,
);
returns(
  "Kysely",
  () => kysely.insertInto("users").values(row).execute(),
  ([one]) => one?.numInsertedOrUpdatedRows,
);
returns(
  "Prisma's create",
  () => models.user.create({ data: { name: "ada" } }),
  (user) => user,
);
returns(
  "Prisma's updateMany",
  () => models.user.updateMany({ where: { name: "ada" }, data: { name: "bob" } }),
  (result) => result,
);
returns(
  "Prisma's extended row",
  () =>
    models
      .$extends({ result: { user: { loud: { needs: { name: true }, compute: () => "BOB" } } } })
      .user.findFirst({ where: { name: "bob" } }) as Promise<{ name: string; loud: string }>,
  ({ name, loud }) => [name, loud],
);
returns(
  "Prisma's raw query",
  () =>
    models.$queryRaw`select 1.5 as price, 2::bigint as count` as Promise<{ price: Decimal; count: bigint }[]>,
  ([one]) => one?.count,
  ([one]) => one?.price.toFixed(),
);
returns(
  "Prisma's Decimal",
  async () => new Decimal("1.5"),
  (price) => price.d,
  Number,
);
returns(
  "fetch",
  () => fetch(signed, { headers }),
  (reply) => "ok" in reply,
  (reply) => reply.ok,
);
returns(
  "axios",
  () => axios.get(signed, { headers, proxy: false }),
  (reply) => [reply.status, reply.data],
  (reply) => reply.config,
);
returns(
  "Stripe",
  () => stripe.subscriptions.create({ customer: "c" }),
  ({ id }) => id,
  ({ items }) => String(items.data[0]?.price.unit_amount_decimal),
);
returns(
  "Stripe's list",
  () => stripe.subscriptions.list(),
  ({ data }) => data[0]?.id,
  (list) => list.lastResponse,
);
returns(
  "code that leaks clients",
  async () => ({ pool, sql, bun, db, stripe, prisma: prisma.client }),
  Object.keys,
  (all) => all.pool.options,
);

test.each<[string, () => Promise<unknown>]>([
  ["axios", () => axios.get(`${signed}&bad`, { headers, proxy: false })],
  ["Stripe", () => stripe.subscriptions.retrieve("bad")],
  ["pg", () => pool.query("bad")],
  ["postgres", () => sql`bad`],
  [
    "the AI SDK",
    () =>
      Promise.reject(
        new APICallError({ message: "No", url: "/", requestBodyValues: {}, responseHeaders: headers }),
      ),
  ],
])("an error of %s has no credential", async (_, call) => {
  const error = await call().catch((thrown) => thrown);
  expect(error).toBeInstanceOf(Error);
  expect(JSON.stringify(plainError(error))).not.toContain(SECRET);
});
