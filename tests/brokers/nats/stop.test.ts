/** NATS stores a run's end and its successor in separate requests, so a cancel can come between them. */
import { expect, test } from "bun:test";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { startNats } from "../../support/nats_server.ts";
import { gated } from "../../support/nats_tap.ts";

test("a cancel by tag says that work is left while a successor is on its way", async () => {
  await using stack = new AsyncDisposableStack();
  const { url } = stack.adopt(await startNats(), (server) => server.stop());
  const [stalled, goOn] = [Promise.withResolvers(), Promise.withResolvers()];
  const openWebSocket = gated(async (frame) => {
    if (!/^HPUB eddy\.jobs\.links /m.test(frame)) return;
    stalled.resolve();
    await goOn.promise;
  });
  const links = queue("links").workflow(async (run) => {
    if (run.body === "first") await run.enqueue(links, "next", { id: "next", tags: ["ada"] });
  });
  const [worker, app] = [{ openWebSocket }, {}].map((options) =>
    stack.adopt(
      createJobs({
        queues: [links],
        log() {},
        broker: () => new NatsBroker({ url, index: true, ...options }),
      }),
      (jobs) => jobs.close(),
    ),
  );
  stack.defer(goOn.resolve);
  await app.enqueue(links, "first", { id: "first", tags: ["ada"] });
  await worker.start();
  await stalled.promise;

  // A search must find one of the two at any moment.
  expect((await app.list({ state: "done" })).runs).toEqual([]);
  expect(await app.bulk("cancel", { tag: "ada" })).toMatchObject({ isIncomplete: true });
  expect((await app.list({ tag: "ada" })).runs.map(({ id }) => id)).toContain("next");
});
