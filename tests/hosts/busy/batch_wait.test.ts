// needs: redis, nats
/** The object of `EDDY_DRAINS` honours a batch's `wait`, as a worker does. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { until } from "../../support/until.ts";
import { BROKERS, deploy } from "./deploy.ts";

setDefaultTimeout(240_000);

test.concurrent.each(BROKERS)("a batch starts when it is full or its wait is over, on %s", async (broker) => {
  const batches = { handler: "batch", batchSize: 4 };
  const queues = { full: { ...batches, wait: "25s" }, partial: { ...batches, wait: "1s" } };
  await using app = await deploy("queues_worker.ts", { broker, runner: "free" }, { queues });
  const firstBatchOf = async (queue) => {
    await until(`${queue} has a batch`, () => app.service.callsOf(queue).length > 0);
    return app.service.callsOf(queue)[0];
  };

  for (const name of "abcd") {
    await app.enqueue("full", 1, () => ({ name }));
    await Bun.sleep(400);
  }
  expect(await firstBatchOf("full")).toMatchObject({ name: "a,b,c,d" });

  await app.enqueue("partial", 2, (name) => ({ name }));
  expect(await firstBatchOf("partial")).toMatchObject({ name: "0,1" });
  expect(await app.failures()).toEqual([]);
});
