/** An ack that keeps a result takes several writes. A job's state does not go back between them. */
import { expect, test } from "bun:test";
import { queue } from "../../../runtimes/app/mod.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { gated } from "../../support/nats_tap.ts";
import { appOn } from "./keys/apps.ts";

const nats = natsForFile();

test("a job runs until its ack has ended, also for a find that began before it", async () => {
  const [started, asked, stored, seen] = Array.from({ length: 4 }, () => Promise.withResolvers());
  const work = queue(nats.name()).handle(
    () => {
      started.resolve();
      return asked.promise.then(() => "sent");
    },
    { keepDone: {}, lease: "5m" },
  );
  const appWith = (gate) => appOn(nats.connect({ openWebSocket: gated(gate) }), work);
  let hasSentResult = false;
  const worker = appWith(async (text) => {
    if (hasSentResult && text.includes('"state":"done"')) {
      stored.resolve();
      await seen.promise;
    }
    hasSentResult ||= /PUB \S+\.done\./.test(text);
  });
  const viewer = appWith(async (text) => {
    if (!text.includes(".done.")) return;
    asked.resolve();
    await stored.promise;
  });
  const { id } = await worker.enqueue(work, "mail");
  const draining = worker.drain();
  await started.promise;

  const during = [await viewer.find(work, id), await viewer.find(work, id)];
  seen.resolve();
  await draining;
  expect(during.map(({ state }) => state)).toEqual(["held", "held"]);
  expect(await viewer.find(work, id)).toMatchObject({ state: "done", result: "sent" });
});

test("a job that takes an id during the last one's ack replaces that one's result", async () => {
  const [isStoring, mayStore] = [Promise.withResolvers(), Promise.withResolvers()];
  const work = queue(nats.name(), { dedupeWindow: 0 }).handle(() => "sent", { keepDone: {}, lease: "5m" });
  const appWith = (gate) => appOn(nats.connect({ openWebSocket: gated(gate) }), work);
  const worker = appWith(async (text) => {
    if (!/PUB \S+\.done\./.test(text) || text.includes("DIRECT.GET")) return;
    isStoring.resolve();
    await mayStore.promise;
  });
  await worker.enqueue(work, "first", { id: "a" });
  const draining = worker.drain({ budget: { maxJobs: 1 } });
  await isStoring.promise;

  const caller = appOn(nats.connect(), work);
  const enqueuing = caller.enqueue(work, "second", { id: "a", delay: "1h" });
  await Promise.race([enqueuing, Bun.sleep(500)]);
  mayStore.resolve();
  expect((await enqueuing).duplicate).toBe(false);
  await draining;
  await caller.cancel(work, "a");
  expect(await caller.find(work, "a")).toBeUndefined();
});
