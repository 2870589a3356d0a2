/**
 * The engines that are compared with the memory broker. Each runs on the clock of the test.
 *
 * @module
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type PostgresClient, queryFunctionOf } from "../../../adapters/postgres/client.ts";
import { PostgresBroker } from "../../../adapters/postgres/mod.ts";
import { bunSqlite } from "../../../adapters/sqlite/bun_driver.ts";
import { SqliteBroker } from "../../../adapters/sqlite/mod.ts";
import type { Broker } from "../../../src/broker.ts";
import type { RedisOverHttp } from "../../support/gateway.ts";

export interface Engine {
  connect(): Broker;
  /** Stops the engine's clock at a time in Unix milliseconds. */
  setClock(nowMs: number): Promise<unknown>;
  stop(): Promise<unknown>;
  /** True if ids and finished jobs expire by the real clock. They then outlast the test. */
  readonly expiresInRealTime?: boolean;
  /** True if `maxBytes` counts more than a job's body and saved text. Claims then have no such limit. */
  readonly countsStoredBytes?: boolean;
}

export function sqliteEngine(): Engine {
  const folder = mkdtempSync(join(tmpdir(), "eddy-model-"));
  const database = bunSqlite({ file: join(folder, "jobs.db"), synchronous: "normal" });
  let now = 0;
  return {
    connect: () => new SqliteBroker({ database, wallNow: () => now }),
    async setClock(nowMs) {
      now = nowMs;
    },
    stop: async () => rmSync(folder, { recursive: true }),
  };
}

/** @param client a single connection, because the clock is a setting of its session. */
export async function postgresEngine(client: PostgresClient, stop: Engine["stop"]): Promise<Engine> {
  const query = queryFunctionOf(client);
  const connect = () => new PostgresBroker({ client, listen: false, onWarning: () => {} });
  await connect().queues(60_000);
  await query(
    `create or replace function eddy.clock() returns bigint language sql
    as $$ select current_setting('test.now')::bigint $$`,
    [],
  );
  return { connect, setClock: async (nowMs) => query(`set test.now = '${nowMs}'`, []), stop };
}

/** Redis has no clock that can be set, so a proxy makes the scripts read the time from a list. */
export function redisEngine({ server, gateway, connect, stop }: RedisOverHttp): Engine {
  const digests = new Map<string, string>();
  const proxy = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    async fetch(request) {
      const command = (await request.json()) as [string, string];
      const [name, script] = command;
      if (/^evalsha$/i.test(name)) command[1] = digests.get(script) ?? script;
      if (/^eval$/i.test(name)) {
        command[1] = script.replaceAll("'TIME'", "'LRANGE', 'clock', 0, 1");
        digests.set(Bun.SHA1.hash(script, "hex"), Bun.SHA1.hash(command[1], "hex"));
      }
      const headers = { authorization: `Bearer ${gateway.token}` };
      return fetch(gateway.url, { method: "POST", headers, body: JSON.stringify(command) });
    },
  });
  return {
    connect: () => connect({ url: proxy.url.origin }),
    setClock: (ms) => server.command("LPUSH", "clock", `${(ms % 1000) * 1000}`, `${Math.floor(ms / 1000)}`),
    stop: () => proxy.stop(true).then(stop),
    expiresInRealTime: true,
    countsStoredBytes: true,
  };
}
