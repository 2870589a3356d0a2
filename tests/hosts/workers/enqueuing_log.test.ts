// needs: redis, nats
/** With `EDDY_DRAINS`, each drain logs a line. A log that enqueues it must not start the next drain. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { until } from "../../support/until.ts";
import { BROKERS, deploy } from "./drains_app.ts";

test.each([
  ["Redis", {}],
  ["NATS", { objects: { lines: 1 } }],
])(
  "on %s with %j, a log that enqueues comes to rest",
  async (kind, options) => {
    await using broker = await BROKERS[kind]();
    await using app = await deploy(broker, {
      entry: join(import.meta.dir, "enqueuing_log_worker.ts"),
      vars: { APP: JSON.stringify(options) },
    });
    const drained = (what) => app.effects.get(`${what}.Drained`) ?? 0;
    await app.call();
    await app.saw("shipped.Sent", "enqueued.Drained");
    await until("a line waits, and no drain follows", async () => {
      const before = drained("enqueued");
      await Bun.sleep(2_000);
      expect(drained("logged")).toBeLessThan(10);
      return drained("logged") === before && drained("shipped") < before;
    });

    const enqueued = drained("enqueued");
    await app.workerd.scheduled();
    await until("the cron has shipped the rest", () => drained("shipped") >= enqueued);
  },
  120_000,
);
