// needs: postgres, pgbouncer
/** A refusal of a connection, a login or a plan keeps its reason. No error shows a password or a body. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { type AddressInfo, createServer } from "node:net";
import { neon, neonConfig } from "@neondatabase/serverless";
import { drizzle } from "drizzle-orm/neon-http";
import { PostgresBroker, type PostgresClient } from "../../../adapters/postgres/mod.ts";
import { createJobs, type JobsOptions, queue } from "../../../runtimes/app/mod.ts";
import { startNeonProxy } from "../../support/neon_proxy.ts";
import { type PgBouncer, startPgBouncer } from "../../support/pgbouncer.ts";
import { LIBRARIES, type Library } from "../../support/postgres_libraries.ts";
import { type PostgresServer, startPostgres } from "../../support/postgres_server.ts";
import { TcpLink } from "../../support/tcp_link.ts";

/** Both are plain words, so their looks do not give them away. */
const PASSWORD = "swordfish";
const BODY = "Dear Ann";
const SECRETS = /swordfish|Dear|Ann/;

const QUOTA =
  "Your account or project has exceeded the compute time quota. Upgrade your plan to increase limits";
const FULL =
  "MaxClientsInSessionMode: max clients reached - in Session mode max clients are limited to pool_size";

/** The severity, the code and the text with which the stand-in for a host refuses each connection. */
let refusal: readonly string[] = [];
const host = createServer((socket) => {
  socket.on("error", () => {});
  socket.on("data", (bytes: Buffer) => {
    // A message of 8 bytes asks for TLS.
    if (bytes.length === 8) return void socket.write("N");
    const [severity, code, text] = refusal;
    const message = Buffer.from(`E....S${severity}\0C${code}\0M${text}\0\0`);
    message.writeInt32BE(message.length - 1, 1);
    if (socket.writable) socket.end(message);
  });
});
let server: PostgresServer;
let pooler: PgBouncer;
let hostPort: number;
const urlOf = (port: number) => `postgres://postgres:${PASSWORD}@127.0.0.1:${port}/postgres`;

beforeAll(async () => {
  server = await startPostgres();
  pooler = await startPgBouncer(server, false, "another");
  await new Promise<void>((resolve) => host.listen(0, "127.0.0.1", resolve));
  hostPort = (host.address() as AddressInfo).port;
  // The schema `echo` refuses each job with an error that quotes it.
  const broker = server.connect({ schema: "echo" });
  await broker.queues(60_000);
  await broker.close();
  const sql = server.client(1);
  await sql.unsafe(`
    create function echo() returns trigger language plpgsql as
      $$ begin raise 'stored words and ${BODY}' using errcode = 'XX000'; end $$;
    create trigger echo before insert on echo.jobs for each row execute function echo()`);
  await sql.end();
});
afterAll(async () => {
  host.close();
  await pooler.stop();
  await server.stop();
});

const mails = queue<string>("mails");
const appOn = (broker: JobsOptions["broker"]) =>
  createJobs({ queues: [mails.handle(() => {})], broker, log: () => {} });
const using = (client: PostgresClient) => () => new PostgresBroker({ client, schema: "echo", listen: false });

/** Returns the broker's error for an enqueue. */
async function enqueueError(broker: JobsOptions["broker"]) {
  const jobs = appOn(broker);
  // Words that were sent are left out of a reason. A status must stay, although this id contains it.
  const error = await jobs.enqueue(mails, BODY, { id: "400-402-403-500" }).catch((error) => error);
  await jobs.close();
  expect(JSON.stringify([error, error.message, error.cause?.message, error.cause?.cause])).not.toMatch(
    SECRETS,
  );
  return error.cause ?? error;
}

function refusedBy(...fields: string[]): string {
  refusal = fields;
  return urlOf(hostPort);
}

test.each([
  [
    "Prisma's URL",
    () => `${urlOf(server.port)}?schema=public`,
    '42704 (unrecognized configuration parameter "schema"). Remove that parameter from the URL',
  ],
  [
    "Prisma's URL at PgBouncer",
    () => `${pooler.url}?schema=public`,
    "08P01 (unsupported startup parameter: schema). Remove that parameter from the URL",
  ],
  [
    "a wrong password at PgBouncer",
    () => pooler.url.replace("another", PASSWORD),
    "08P01 (SASL authentication failed). Correct the URL's user, password or database",
  ],
  [
    "a wrong database at PgBouncer",
    () => pooler.url.replace(/postgres$/, "shop"),
    "08P01 (no such database: shop). Correct the URL's user, password or database",
  ],
  [
    "a wrong user at Supabase",
    () => refusedBy("FATAL", "XX000", "Tenant or user not found"),
    "XX000 (Tenant or user not found). Correct the URL's user",
  ],
  ["Supabase's full pooler", () => refusedBy("FATAL", "XX000", FULL), "max clients reached"],
  ["Neon's spent quota", () => refusedBy("ERROR", "53000", `${QUOTA}.`), `53000 (${QUOTA})`],
])("the app and its doctor name the cause, which may pass: %s", async (_, url, cause) => {
  const { code, message } = await enqueueError(url());
  expect([code, message]).toEqual(["broker-failed", expect.stringContaining(cause)]);
  const jobs = appOn(url());
  const request = new Request("http://localhost/v1/doctor", { method: "POST", body: "{}" });
  const { findings } = await (await jobs.dashboard({ authorize: () => true })(request)).json();
  await jobs.close();
  const finding = findings.find(({ check }) => check === "connection");
  expect(finding.message).toContain(cause);
  expect(finding.fix).not.toContain("disk");
});

describe.each(["postgres", "pg", "Bun.sql", "Drizzle on pg", "Drizzle on postgres", "Kysely", "Prisma"])(
  "%s",
  (name) => {
    let target: number;
    let link: TcpLink;
    let library: Library;
    beforeAll(async () => {
      link = await TcpLink.start(() => target);
      // During its backoff, `postgres` repeats its last error.
      library = await LIBRARIES[name](urlOf(link.port) + (name.endsWith("postgres") ? "?backoff=0" : ""));
    });
    afterAll(async () => {
      await library.end();
      await link.stop();
    });

    function errorAt(port: number, ...fields: string[]) {
      [target, refusal] = [port, fields];
      return enqueueError(using(library.client));
    }

    test("names refusals", async () => {
      const atPooler = await errorAt(Number(new URL(pooler.url).port));
      expect(atPooler.message).toContain("(SASL authentication failed)");
      expect((await errorAt(hostPort, "FATAL", "XX000", FULL)).message).toContain("max clients reached");
      expect((await errorAt(hostPort, "ERROR", "53000", QUOTA)).message).toContain("quota");
      // `postgres` does not report this error. It tries again until the request times out.
      if (!name.endsWith("postgres"))
        expect((await errorAt(hostPort, "FATAL", "53300", "")).message).toContain("too many connections");
      expect(await errorAt(hostPort, "FATAL", "28P01", "password authentication failed")).toMatchObject({
        message: expect.stringContaining("the server refuses the password"),
        code: name === "Prisma" ? "broker-failed" : "broker-refused",
      });
    });

    test("leaves out a password that the server echoes", async () => {
      const hidesPassword = name === "Kysely" || name === "Prisma";
      const echo = `bad login ${urlOf(1)} password=${PASSWORD} npg_Xy12 ${hidesPassword ? "" : `"${PASSWORD}"`}`;
      expect((await errorAt(hostPort, "FATAL", "XX000", echo)).message).toEndWith("XX000 (bad login …)");
    });

    test("does not quote the error of a statement", async () => {
      expect((await errorAt(server.port)).message).toEndWith("Postgres answered with the error XX000");
    });
  },
);

describe.each([
  ["neon()", neon],
  ["Drizzle on neon()", (url: string) => drizzle(neon(url))],
])("%s over HTTP", (_, connect) => {
  const json = (status: number, message: string) => () =>
    Response.json({ message, code: "", severity: "", routine: null }, { status });

  test.each([
    ["a spent quota", json(402, QUOTA), `failed (HTTP 402 ${QUOTA})`],
    [
      "a wrong password",
      json(400, "password authentication failed for user 'app'"),
      "user 'app'). Correct the URL's user, password or database",
    ],
    ["a refusal that echoes the job", json(403, `blocked ${BODY}`), "failed (HTTP 403 blocked …)"],
    ["a proxy's page", () => new Response(`blocked ${BODY}`, { status: 403 }), "failed (HTTP 403)"],
    ["a failure", json(500, "stored words"), "failed (HTTP 500)"],
  ])("%s", async (_, respond, end) => {
    neonConfig.fetchFunction = respond;
    const { code, message } = await enqueueError(using(connect(urlOf(1))));
    expect(message).toEndWith(end);
    expect(code).toBe("broker-failed");
  });

  test("does not quote the error of a statement", async () => {
    neonConfig.fetchFunction = undefined;
    const proxy = startNeonProxy(server);
    const { message } = await enqueueError(using(connect(urlOf(1)))).finally(() => proxy.stop());
    expect(message).toEndWith("Postgres answered with the error XX000");
  });
});
