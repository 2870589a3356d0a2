import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { bunSqlite } from "../../../adapters/sqlite/bun_driver.ts";
import { SqliteBroker } from "../../../adapters/sqlite/mod.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { startNats } from "../../support/nats_server.ts";
import { startPostgres } from "../../support/postgres_server.ts";
import { dumpNats, dumpPostgres, dumpRedis, dumpSqlite } from "./dumps.ts";

/** Each starts an empty broker. `bindings` lead a Worker to it. */
export const STORES = {
  async SQLite() {
    const folder = mkdtempSync(join(tmpdir(), "eddy-"));
    const file = join(folder, "jobs.db");
    return {
      connect: () => new SqliteBroker({ database: bunSqlite({ file, synchronous: "normal" }) }),
      dump: async () => dumpSqlite(file),
      stop: async () => rmSync(folder, { recursive: true }),
    };
  },
  async Redis() {
    const { server, gateway, connect, stop } = await startRedisOverHttp();
    const bindings = { EDDY_BROKER: gateway.url, EDDY_BROKER_TOKEN: gateway.token };
    return { connect: () => connect(), dump: () => dumpRedis(server), stop, bindings };
  },
  async Postgres() {
    const server = await startPostgres();
    return { connect: () => server.connect(), dump: () => dumpPostgres(server), stop: () => server.stop() };
  },
  async NATS() {
    const server = await startNats();
    return {
      connect: (options = {}) => new NatsBroker({ url: server.url, ...options }),
      dump: () => dumpNats(server.url),
      stop: () => server.stop(),
      bindings: { EDDY_BROKER: server.url },
    };
  },
};
