// needs: redis, postgres, nats
/** An erase of many kept results takes several pages, and shares its requests. */
import { expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { sized } from "../../support/sized.ts";
import { until } from "../../support/until.ts";
import { search } from "./dumps.ts";
import { STORES } from "./stores.ts";

const COUNT = sized(450, 5_000);

test.each(Object.keys(STORES))(
  "%s",
  async (name) => {
    const store = await STORES[name]();
    await using _ = { [Symbol.asyncDispose]: store.stop };
    const mails = queue("mails").handle(() => {}, { keepDone: {}, concurrency: 100 });
    const worker = createJobs({ queues: [mails], broker: () => store.connect(), log() {} });
    const keys = Array.from({ length: COUNT }, (_, at) => (at % 10 === 0 ? "south" : "north"));
    await worker.enqueueMany(
      mails,
      keys.map((key, at) => ({ key, body: `${key.toUpperCase()}_${at}` })),
    );
    await worker.start();
    await until("all are done", async () => {
      const { ready, running } = await worker.counts(mails);
      return ready + running === 0;
    });
    await worker.close();

    const broker = store.connect();
    const jobs = createJobs({ queues: [mails], broker: () => broker });
    const result = await jobs.erase({ key: "north" }).finally(() => jobs.close());
    expect(result).toEqual({ changed: COUNT * 0.9, refused: [] });
    expect(broker.requests).toBeLessThan(80 + COUNT / 30);
    const dump = await store.dump();
    expect(search(dump, /NORTH_\d+/g)).toEqual({});
    expect(Object.keys(search(dump, /SOUTH_\d+/g))).toHaveLength(COUNT / 10);
  },
  300_000,
);
