// needs: redis, postgres, nats, release
/** Runs the largest workflows on every store, and with the free plan's rules in crons and in objects. */
import { afterAll } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { MemoryBroker } from "../../../adapters/memory.ts";
import { bunPlatform, chooseBroker, openBroker } from "../../../runtimes/bun/mod.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { startNats } from "../../support/nats_server.ts";
import { startPostgres } from "../../support/postgres_server.ts";
import { startRedis } from "../../support/redis_server.ts";
import { testInWorkerd } from "./in_workerd.ts";
import { testScenarios } from "./run.ts";
import { LARGE_SCENARIOS } from "./workflows.ts";

const stack = new AsyncDisposableStack();
afterAll(() => stack.disposeAsync());
const kept = async <Server extends { stop(): Promise<unknown> }>(starting: Promise<Server>) =>
  stack.adopt(await starting, async (server) => void (await server.stop()));

const folder = stack.adopt(mkdtempSync(join(tmpdir(), "eddy-large-")), (path) =>
  rmSync(path, { recursive: true }),
);
const STORES = {
  SQLite: async () => ({ url: `sqlite:${join(folder, "jobs.db")}` }),
  Redis: () => kept(startRedis()),
  Postgres: () => kept(startPostgres()),
  NATS: () => kept(startNats({ maxPayload: 1_048_576 })),
};

const memory = () => new MemoryBroker({ now: () => performance.now(), wallNow: Date.now });
testScenarios("memory", "a long-lived worker", LARGE_SCENARIOS, memory);
for (const [store, start] of Object.entries(STORES)) {
  let server: { readonly url: string } | undefined;
  testScenarios(store, "a long-lived worker", LARGE_SCENARIOS, async () => {
    server ??= await start();
    return openBroker(chooseBroker(server.url, {}), bunPlatform(), () => {});
  });
}
testInWorkerd("objects", LARGE_SCENARIOS);
testInWorkerd("cron drains", LARGE_SCENARIOS);
testInWorkerd("cron drains", LARGE_SCENARIOS, () => kept(startRedisOverHttp()));
