/**
 * A real PostgreSQL for tests, with an empty database and a clock that tests can move.
 *
 * @module
 */
import { chmodSync, cpSync, existsSync, mkdirSync, mkdtempSync, renameSync, rmSync, statSync } from "node:fs";
import { rm } from "node:fs/promises";
import { join, resolve } from "node:path";
import postgres from "postgres";
import { PostgresBroker, type PostgresBrokerOptions } from "../../adapters/postgres/mod.ts";
import { freePort, KeptProcess, startKept } from "./kept_server.ts";
import { program } from "./programs/program.ts";

/** Returns the command for a program that refuses to run as root, and lets it write to a folder. */
export function asNobody(path: string, folder: string): string[] {
  if (process.getuid?.() !== 0) return [path];
  const nobody = "65534";
  const setpriv = ["setpriv", `--reuid=${nobody}`, `--regid=${nobody}`, "--clear-groups"];
  // Other users cannot reach a program in root's home. In a user namespace, root only appears as another.
  if (!Bun.spawnSync([...setpriv, "test", "-x", path]).success) {
    return ["unshare", `--map-user=${nobody}`, `--map-group=${nobody}`, path];
  }
  Bun.spawnSync(["chown", "-R", nobody, folder]);
  return [...setpriv, path];
}

const CACHE = resolve(import.meta.dir, "../../node_modules/.cache");
const INITDB_FLAGS = ["-U", "postgres", "-A", "trust", "-E", "UTF8", "--locale=C", "--no-sync"];

/** Creates a server's empty data. `initdb` takes a second, so later servers get a copy. */
function createData(directory: string, data: string): void {
  const initdb = program("initdb");
  const key = Bun.hash(JSON.stringify([initdb, statSync(initdb).mtimeMs, INITDB_FLAGS]));
  const template = join(CACHE, `postgres-data-${key}`);
  if (existsSync(template)) return copy(template, data);
  const created = Bun.spawnSync([...asNobody(initdb, directory), "-D", data, ...INITDB_FLAGS], {
    cwd: directory,
  });
  if (!created.success) throw new Error(`initdb failed: ${created.stderr}`);
  mkdirSync(CACHE, { recursive: true });
  const draft = mkdtempSync(`${template}-`);
  copy(data, draft);
  try {
    renameSync(draft, template);
  } catch {
    // Another process was faster.
    rmSync(draft, { recursive: true });
  }
}

function copy(from: string, to: string): void {
  cpSync(from, to, { recursive: true });
  // Postgres refuses data that other users can read.
  chmodSync(to, 0o700);
}

export class PostgresServer {
  readonly port: number;
  readonly url: string;
  readonly #directory: string;
  readonly #settings: readonly string[];
  #process: KeptProcess | undefined;
  #passedMs = 0;

  constructor(port: number, directory: string, settings: readonly string[]) {
    this.port = port;
    this.url = `postgres://postgres@127.0.0.1:${port}/postgres`;
    this.#directory = directory;
    this.#settings = settings;
  }

  /** Starts the process (again) with the same port and data. Kills a running one first. */
  async restart(): Promise<void> {
    await this.kill();
    const data = join(this.#directory, "data");
    if (!existsSync(data)) createData(this.#directory, data);
    const settings = ["listen_addresses=127.0.0.1", "unix_socket_directories=", ...this.#settings];
    const args = ["-D", data, "-p", String(this.port), ...settings.flatMap((one) => ["-c", one])];
    const [first, ...rest] = [...asNobody(program("postgres"), this.#directory), ...args] as [
      string,
      ...string[],
    ];
    this.#process = await KeptProcess.spawn(first, rest, this.#directory);
    await this.#process.ready(`postgres on port ${this.port}`, () => this.#answers());
  }

  /** Ends the server at once, like a crash: it writes nothing more, and recovers at its next start. */
  async kill(): Promise<void> {
    this.#process?.signal("SIGQUIT");
    await this.#process?.end("SIGTERM");
    this.#process = undefined;
  }

  /** Stops all its processes until `thaw`. Connections stay open. */
  async freeze(): Promise<void> {
    await this.#process?.signalAll("SIGSTOP");
  }

  async thaw(): Promise<void> {
    await this.#process?.signalAll("SIGCONT");
  }

  async stop(): Promise<void> {
    await this.kill();
    await rm(this.#directory, { recursive: true, force: true });
  }

  /** Creates a broker with its own connections. They close with the broker. */
  connect(options: Partial<PostgresBrokerOptions> = {}): PostgresBroker {
    return new PostgresBroker({ client: this.client(), endsClient: true, ...options });
  }

  client(max = 4): postgres.Sql {
    return postgres(this.url, { max, onnotice: () => {} });
  }

  /** Lets time pass for all queues, by moving the clock that Eddy's functions ask. */
  async passMs(ms: number): Promise<void> {
    this.#passedMs += Math.ceil(ms);
    await this.#replaceClock(
      `floor(extract(epoch from clock_timestamp()) * 1000)::bigint + ${this.#passedMs}`,
    );
  }

  /** Stops the clock that Eddy's functions ask, at a time in Unix milliseconds. */
  setClock(nowMs: number): Promise<void> {
    return this.#replaceClock(`${nowMs}::bigint`);
  }

  async #replaceClock(time: string): Promise<void> {
    const sql = this.client(1);
    await sql.unsafe(
      `create or replace function eddy.clock() returns bigint language sql as $$ select ${time} $$`,
    );
    await sql.end();
  }

  async #answers(): Promise<boolean> {
    const sql = postgres(this.url, { max: 1, connect_timeout: 5 });
    try {
      await sql`select 1`;
      return true;
    } catch {
      return false;
    } finally {
      await sql.end({ timeout: 0 });
    }
  }
}

/** @param settings such as `max_connections=20`. */
export function startPostgres(...settings: string[]): Promise<PostgresServer> {
  return startKept(
    "postgres",
    async (directory) => new PostgresServer(await freePort(), directory, settings),
  );
}
