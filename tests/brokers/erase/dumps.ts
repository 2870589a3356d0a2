/**
 * Reads all live data of a broker, without Eddy.
 *
 * @module
 */
import { Database } from "bun:sqlite";
import { Operator } from "../../support/nats_tap.ts";
import type { PostgresServer } from "../../support/postgres_server.ts";

/** Each row, key or message as its place and its text. */
export type Dump = (readonly [place: string, text: string])[];

const textOf = (values) =>
  values
    .map((one) => (one instanceof Uint8Array ? Buffer.from(one).toString("latin1") : JSON.stringify(one)))
    .join(" ");

export function dumpSqlite(file: string): Dump {
  using database = new Database(file, { readonly: true });
  const rows = (name) => database.query(`select * from "${name}"`).values();
  const tables = database.query("select name from sqlite_master where type = 'table'").values().flat();
  return database.transaction(() => tables.flatMap((name) => rows(name).map((row) => [name, textOf(row)])))();
}

export async function dumpPostgres(server: PostgresServer): Promise<Dump> {
  const client = server.client(1);
  const reading = client.begin("isolation level repeatable read", async (sql) => {
    const dump: Dump = [];
    const tables = await sql`select schemaname, relname from pg_stat_user_tables`.values();
    for (const [schema, name] of tables)
      for (const row of await sql`select * from ${sql(schema)}.${sql(name)}`.values())
        dump.push([name, textOf(row)]);
    return dump;
  });
  return await reading.finally(() => client.end());
}

/** One script reads all keys, so that no job moves past it. It fails on an unknown type. */
const READ_ALL_KEYS = `
local reads = {
  string = {'GET'}, hash = {'HGETALL'}, set = {'SMEMBERS'}, list = {'LRANGE', 0, -1}, zset = {'ZRANGE', 0, -1}
}
local all = {}
for i, key in ipairs(redis.call('KEYS', '*')) do
  local read = reads[redis.call('TYPE', key).ok]
  all[i] = {key, redis.call('PTTL', key), redis.call(read[1], key, unpack(read, 2))}
end
return all`;

export async function dumpRedis(server): Promise<Dump> {
  const keys = await server.command("EVAL", READ_ALL_KEYS, "0");
  return keys.map(([key, ms, value]) => [key, `${key} ${[value].flat().join(" ")} (expires in ${ms} ms)`]);
}

export async function dumpNats(url: string): Promise<Dump> {
  const operator = await Operator.connect(url);
  const read = async ({ config, state }): Promise<Dump> => {
    const dump: Dump = [[config.name, JSON.stringify(config)]];
    for (let seq = state.first_seq; ;) {
      const { message, error } = await operator.api(`STREAM.MSG.GET.${config.name}`, {
        seq,
        next_by_subj: ">",
      });
      if (error?.code === 404) return dump;
      const { subject, hdrs = "", data = "" } = message;
      dump.push([subject, `${subject} ${atob(hdrs)} ${atob(data)}`]);
      seq = message.seq + 1;
    }
  };
  try {
    return (await Promise.all((await operator.api("STREAM.LIST")).streams.map(read))).flat();
  } finally {
    await operator.close();
  }
}

/** Returns each match with its first place, also from within base64. No adapter compresses. */
export function search(dump: Dump, pattern: RegExp): Record<string, string> {
  const found: Record<string, string> = {};
  for (const [place, text] of dump) {
    const decoded = [...new Set(text.match(/[\w+/-]{20,}/g))].flatMap((run) =>
      [0, 1, 2, 3].map((skipped) => Buffer.from(run.slice(skipped), "base64").toString("latin1")),
    );
    for (const match of [text, ...decoded].join(" ").match(pattern) ?? []) found[match] ??= place;
  }
  return found;
}
