// needs: redis, nats
/** Each invocation has its own connection, but a broker's warning reaches the log once in each isolate. */
import { afterAll, expect, test } from "bun:test";
import { join } from "node:path";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { startNats } from "../../support/nats_server.ts";
import { until } from "../../support/until.ts";
import { Workerd } from "../../support/workerd.ts";

const [redis, nats] = await Promise.all([startRedisOverHttp({}), startNats()]);
afterAll(() => Promise.all([redis.stop(), nats.stop()]));
const REDIS = { EDDY_BROKER: redis.gateway.url, EDDY_BROKER_TOKEN: redis.gateway.token };

test.each([
  ["Redis from a URL", REDIS, {}, "no append-only file"],
  ["Redis from a function", { ...REDIS, IN_FUNCTION: "1" }, {}, "no append-only file"],
  ["Redis with EDDY_DRAINS", REDIS, { EDDY_DRAINS: "EddyQueue" }, "no append-only file"],
  ["NATS", { EDDY_BROKER: `${nats.url}?proxy=1` }, {}, "Unknown parameter"],
])(
  "%s",
  async (_, bindings, objects, text) => {
    let printed = "";
    const workerd = await Workerd.start({
      entry: join(import.meta.dir, "broker_warnings_worker.ts"),
      bindings,
      objects,
      flags: ["nodejs_compat"],
      output: (more) => (printed += more),
    });
    try {
      for (const done of [1, 2]) {
        await workerd.json("/", { method: "POST" });
        await workerd.scheduled();
        await until("the job is done", async () => (await workerd.json("/")).done === done);
      }
      expect((await workerd.json("/")).warnings).toEqual([expect.stringContaining(text)]);
      expect(printed).not.toContain(text);
      await until("the app's log has the drains", async () => (await workerd.json("/")).drained === 2);
      expect(printed).not.toContain("Drained");
    } finally {
      await workerd.stop();
    }
  },
  60_000,
);
