/** An enqueue with `"latest"` stores its job first, and replaces the older one afterwards. */
import { expect, test } from "bun:test";
import { NatsBroker } from "../../../../adapters/nats/mod.ts";
import { createJobs, queue } from "../../../../runtimes/app/mod.ts";
import { startNats } from "../../../support/nats_server.ts";
import { gated } from "../../../support/nats_tap.ts";
import { until } from "../../../support/until.ts";

test.each([1, 0])("the older job does not run after a newer one with a delay of %d", async (delay) => {
  await using stack = new AsyncDisposableStack();
  const { url } = stack.adopt(await startNats(), (one) => one.stop());
  const ran = [];
  const syncs = queue("syncs").handle((job) => void ran.push(job.body), {
    limits: { perKey: { ordered: true } },
  });
  const appOn = (broker) =>
    stack.adopt(createJobs({ queues: [syncs], broker, requestTimeout: "20s", log() {} }), (one) =>
      one.close(),
    );
  const worker = appOn(url);
  await worker.start();
  const options = { id: "contact-7", key: "acme", unique: "latest" };
  await worker.enqueue(syncs, "old", { ...options, delay: "1h" });

  const [stored, goOn] = [Promise.withResolvers(), Promise.withResolvers()];
  const openWebSocket = gated(async (frame) => {
    if (!frame.includes("PUB eddy.state.syncs.unique.")) return;
    stored.resolve();
    await goOn.promise;
  });
  const enqueuing = appOn(() => new NatsBroker({ url, openWebSocket })).enqueue(syncs, "new", {
    ...options,
    delay,
  });
  await stored.promise;
  // Another job of the key gives the new one its turn.
  await worker.enqueue(syncs, "other", { key: "acme" });
  await until("the new job has run", () => ran.includes("new"));
  await worker.runNow(syncs, options.id);
  await worker.enqueue(syncs, "last", { key: "acme" });
  await until("the key's jobs have run", () => ran.includes("last"));
  goOn.resolve();
  expect(await enqueuing).toMatchObject({ duplicate: false });
  expect(ran.toSorted()).toEqual(["last", "new", "other"]);
});
