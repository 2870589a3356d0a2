/** NATS moves a job by copying it, so a search of its old and its new place can miss both. */
import { expect, test } from "bun:test";
import { NatsBroker } from "../../../../adapters/nats/mod.ts";
import { createJobs, queue } from "../../../../runtimes/app/mod.ts";
import { startNats } from "../../../support/nats_server.ts";
import { gated } from "../../../support/nats_tap.ts";

test("a cancel by key takes a due job that becomes ready during its search", async () => {
  await using stack = new AsyncDisposableStack();
  const { url } = stack.adopt(await startNats(), (one) => one.stop());
  const ran = [];
  const mails = queue("mails").handle((job) => void ran.push(job.body), { prefetch: 1 });
  const appOn = (broker) =>
    stack.adopt(createJobs({ queues: [mails], broker, log() {} }), (one) => one.close());
  const worker = appOn(url);
  await worker.enqueue(mails, "other");
  await worker.enqueue(mails, "due", { key: "acme", delay: 1 });
  await Bun.sleep(1_000);

  let moving = null;
  const openWebSocket = gated(async (frame) => {
    if (!/last_by_subj":"[^"]*\.later\./.test(frame)) return;
    // This drain makes the due job ready, and takes only the other one.
    moving ??= worker.drain({ budget: { maxJobs: 1, maxWait: 0 } });
    await moving;
  });
  const caller = appOn(() => new NatsBroker({ url, openWebSocket }));
  expect(await caller.bulk("cancel", { key: "acme" })).toEqual({ changed: 1, refused: [] });
  expect(moving).not.toBeNull();
  await worker.drain();
  expect(ran).toEqual(["other"]);
});
