// needs: history, redis, postgres
/** The limits of single keys beside the workers of the previous release. */
import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ACK, drain, ids, job, ofKey, put, settle, take } from "../../adapters/conformance/steps.ts";
import type { Broker, QueueRules } from "../../src/broker.ts";
import { changeLimitUnderLoad, HIGH, LOW } from "../support/limited_key_load.ts";
import { startPostgres } from "../support/postgres_server.ts";
import { startRedis } from "../support/redis_server.ts";
import { sized } from "../support/sized.ts";
import { load, PREVIOUS_RELEASE, ROOT, unpack } from "./stored/releases.ts";

const stack = new AsyncDisposableStack();
afterAll(() => stack.disposeAsync());
const release = stack.use(unpack(PREVIOUS_RELEASE));
const folder = stack.adopt(mkdtempSync(join(tmpdir(), "eddy-mixed-")), (path) =>
  rmSync(path, { recursive: true }),
);
const redis = stack.adopt(await startRedis(), (server) => server.stop());
const postgres = stack.adopt(await startPostgres(), (server) => server.stop());

/** Each returns a function that connects with the code in a folder. */
const BROKERS: Record<string, (root: string) => Promise<() => Broker>> = {
  async sqlite(root) {
    const { SqliteBroker } = await import(join(root, "adapters/sqlite/mod.ts"));
    const { bunSqlite } = await import(join(root, "adapters/sqlite/bun_driver.ts"));
    return () => new SqliteBroker({ database: bunSqlite({ file: join(folder, "jobs.db") }) });
  },
  async redis(root) {
    const { RedisTcpBroker } = await import(join(root, "adapters/redis/tcp/mod.ts"));
    return () => new RedisTcpBroker({ url: redis.url, onWarning() {} });
  },
  async postgres(root) {
    const { PostgresBroker } = await import(join(root, "adapters/postgres/mod.ts"));
    return () => new PostgresBroker({ client: postgres.client(), endsClient: true });
  },
};

for (const [name, connector] of Object.entries(BROKERS)) {
  test(`${name}: a released worker runs the jobs that a key's limit has held back`, async () => {
    async function open(root: string, rules?: QueueRules) {
      const broker = stack.adopt((await connector(root))(), (one) => one.close());
      const queue = broker.queue("held-back", {
        leaseMs: 60_000,
        requestTimeoutMs: 30_000,
        dedupeWindowMs: 0,
        rules,
      });
      await queue.open();
      return queue;
    }
    const [old, current] = [await open(release.root, {}), await open(ROOT)];
    await current.limitKey!("a", { running: 1 });
    await put(current, job("first", { key: "a" }));
    let held = await take(old);
    await put(current, ...ofKey("a", 2));
    expect(await take(current)).toEqual([]);
    await settle(old, held, ACK);
    expect(ids(await drain(old))).toEqual(["a1", "a2"]);

    await put(current, ...ofKey("a", 2));
    held = await take(current);
    const restarted = await open(release.root, { running: 9 });
    expect(await take(current)).toEqual([]);
    await settle(old, held, ACK);
    expect(ids(await drain(restarted))).toEqual(["a2"]);
    expect(await current.limitedKeys!()).toEqual([{ key: "a", running: 1 }]);
  }, 120_000);

  test(`${name}: a released worker loses nothing while a key is raised and lowered`, async () => {
    await using older = await load(release.root, (await connector(release.root))());
    const report = await changeLimitUnderLoad(await connector(ROOT), sized(2, 10), older);
    console.log(name, JSON.stringify(report));
    expect(report).toMatchObject({
      peak: HIGH,
      beyondLimit: 0,
      left: 0,
      limits: [{ key: "big", running: LOW }],
    });
  }, 300_000);
}
