/**
 * PgBouncer in front of a PostgreSQL for tests, with transaction pooling and few connections.
 *
 * @module
 */
import { rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import postgres from "postgres";
import { freePort, KeptProcess, startKept } from "./kept_server.ts";
import { asNobody, type PostgresServer } from "./postgres_server.ts";
import { program } from "./programs/program.ts";

export class PgBouncer {
  readonly url: string;
  readonly #port: number;
  readonly #directory: string;
  readonly #server: PostgresServer;
  readonly #keepsStatements: boolean;
  readonly #password: string;
  #process: KeptProcess | undefined;

  constructor(
    port: number,
    directory: string,
    server: PostgresServer,
    keepsStatements: boolean,
    password: string,
  ) {
    this.#password = password;
    this.#keepsStatements = keepsStatements;
    this.#port = port;
    this.url = `postgres://postgres${password && `:${password}`}@127.0.0.1:${port}/postgres`;
    this.#directory = directory;
    this.#server = server;
  }

  async restart(): Promise<void> {
    const config = join(this.#directory, "pgbouncer.ini");
    const users = join(this.#directory, "users.txt");
    await writeFile(users, `"postgres" "${this.#password}"\n`);
    await writeFile(
      config,
      `[databases]
      postgres = host=127.0.0.1 port=${this.#server.port}
      [pgbouncer]
      listen_addr = 127.0.0.1
      listen_port = ${this.#port}
      unix_socket_dir =
      auth_type = ${this.#password ? "scram-sha-256" : "trust"}
      auth_file = ${users}
      pool_mode = transaction
      max_prepared_statements = ${this.#keepsStatements ? 200 : 0}
      default_pool_size = 2`,
    );
    const run = [...asNobody(program("pgbouncer"), this.#directory), config];
    const [first, ...rest] = run as [string, ...string[]];
    this.#process = await KeptProcess.spawn(first, rest, this.#directory);
    await this.#process.ready("pgbouncer", async () => {
      const sql = postgres(this.url, { max: 1, prepare: false });
      return sql`select 1`
        .then(
          () => true,
          () => false,
        )
        .finally(() => sql.end({ timeout: 0 }));
    });
  }

  async stop(): Promise<void> {
    await this.#process?.end("SIGKILL");
    await rm(this.#directory, { recursive: true, force: true });
  }
}

/** @param keepsStatements true to support named statements, as Neon's pooler does. */
export function startPgBouncer(
  server: PostgresServer,
  keepsStatements = false,
  password = "",
): Promise<PgBouncer> {
  return startKept(
    "pgbouncer",
    async (directory) => new PgBouncer(await freePort(), directory, server, keepsStatements, password),
  );
}
