/**
 * Measures what one job costs its store: processor time, bytes in the log, and bytes while it waits.
 *
 * @module
 */
import { readFileSync } from "node:fs";
import postgres from "postgres";
import { createJobs, queue } from "../../runtimes/app/mod.ts";
import { startPostgres } from "../../tests/support/postgres_server.ts";
import { startRedis } from "../../tests/support/redis_server.ts";
import type { Bench, Context } from "../support/bench.ts";

const BATCH = 16;
const BODY = "x".repeat(200);

interface Store {
  readonly name: string;
  readonly url: string;
  /** Returns totals since the server's start. */
  read(): Promise<{ readonly cpuUs: number; readonly logBytes: number; readonly heldBytes: number }>;
  stop(): Promise<void>;
}

async function redisStore(): Promise<Store> {
  const config = { appendonly: "yes", appendfsync: "everysec", "auto-aof-rewrite-percentage": "0" };
  const server = await startRedis({ config });
  return {
    name: "Redis",
    url: server.url,
    async read() {
      const info = String(await server.command("INFO"));
      const field = (name: string): number => Number(new RegExp(`^${name}:(.+)`, "m").exec(info)?.[1]);
      const cpuUs = (field("used_cpu_sys") + field("used_cpu_user")) * 1e6;
      return { cpuUs, logBytes: field("aof_current_size"), heldBytes: field("used_memory") };
    },
    stop: () => server.stop(),
  };
}

async function postgresStore(): Promise<Store> {
  const server = await startPostgres();
  const sql = postgres(server.url, { max: 1 });
  return {
    name: "Postgres",
    url: server.url,
    async read() {
      const [row] = await sql`select array(select pid from pg_stat_activity) as pids,
        pg_current_wal_insert_lsn() - '0/0' as log, pg_database_size(current_database()) as size`;
      const pids: number[] = row?.pids;
      const cpuUs = pids.reduce((sum, pid) => sum + cpuUsOf(pid), 0);
      return { cpuUs, logBytes: Number(row?.log), heldBytes: Number(row?.size) };
    },
    stop: () => sql.end().then(() => server.stop()),
  };
}

function cpuUsOf(pid: number): number {
  return Number.parseInt(readFileSync(`/proc/${pid}/schedstat`, "utf8"), 10) / 1_000;
}

async function measure(context: Context, store: Store): Promise<void> {
  const count = context.pick(1_000, 200, 2) * BATCH;
  const work = queue<string>("work").handle(() => {}, { concurrency: BATCH });
  let left = 0;
  let finished = Promise.withResolvers<void>();
  const jobs = createJobs({
    queues: [work],
    broker: store.url,
    on(event) {
      if (event.type === "settled" && --left === 0) finished.resolve();
    },
  });
  const enqueue = async (size: number, to: typeof work.queue): Promise<void> => {
    for (let n = 0; n < count; n += size) await jobs.enqueueMany(to, Array(size).fill({ body: BODY }));
  };
  const run = async (size: number): Promise<void> => {
    left = count;
    finished = Promise.withResolvers();
    await enqueue(size, work.queue);
    await finished.promise;
  };
  const row = (what: string, total: number, unit: string): void =>
    context.row({ case: `${store.name}, ${what}`, value: total / count, unit });
  try {
    await jobs.start();
    // This is a warm-up.
    await run(BATCH);
    const empty = await store.read();
    await enqueue(BATCH, queue<string>("backlog"));
    row("a waiting job", (await store.read()).heldBytes - empty.heldBytes, "bytes");
    for (const size of [1, BATCH]) {
      const way = size === 1 ? "one by one" : `in batches of ${size}`;
      const before = await store.read();
      await run(size);
      const after = await store.read();
      row(`${way}: processor time`, after.cpuUs - before.cpuUs, "µs/job");
      row(`${way}: log`, after.logBytes - before.logBytes, "bytes/job");
    }
  } finally {
    await jobs.close();
  }
}

export const capacity: Bench = {
  name: "capacity",
  title: "what one job costs its broker, for planning partitions",
  async run(context) {
    for (const start of [redisStore, postgresStore]) {
      const store = await start();
      context.progress(store.name);
      await measure(context, store).finally(store.stop);
    }
    context.note(
      `One caller enqueues bodies of ${BODY.length} bytes, while a worker with default options and ${BATCH} slots runs them. Each figure is the mean of one run. The log is Redis's append-only file, or the WAL. Postgres's time is read from /proc, so this needs Linux.`,
    );
  },
};
