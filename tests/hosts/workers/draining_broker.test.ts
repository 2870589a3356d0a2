/** Tests the broker of a drain inside an object. */
import { expect, spyOn, test } from "bun:test";
import { QUEUE_METHODS } from "../../../adapters/kit/wrap_queue.ts";
import { enqueueSync } from "../../../adapters/sqlite/mod.ts";
import { DrainingBroker } from "../../../runtimes/cloudflare/objects/queue/draining_broker.ts";
import type { ObjectVerb } from "../../../runtimes/cloudflare/objects/queue/protocol.ts";
import { ObjectQueues } from "../../../runtimes/cloudflare/objects/queue/stored_queues.ts";
import { defaultSettings } from "../../../src/define/queue.ts";
import { queue } from "../../../src/mod.ts";
import { objectStorage } from "./object_storage.ts";

const mails = queue("mails");
const settings = defaultSettings(mails);

async function inObject() {
  const storage = { ...objectStorage(), setAlarm: async () => {} };
  const queues = new ObjectQueues(storage, Date.now, () => {});
  const drained = new DrainingBroker(queues.broker, async () => {}).queue("mails", settings);
  await drained.open();
  return { storage, queues, drained };
}

test("its queue has every method, and the memo of the last drain", async () => {
  const { drained } = await inObject();
  expect(QUEUE_METHODS.filter((name) => drained[name] === undefined)).toEqual([]);
  await drained.exchange?.({ settle: [], renew: [], remember: "measured" });
  await drained.open();
  expect(drained.memo).toBe("measured");
});

test("its watchers are notified of all that reaches the object, without polling", async () => {
  const { storage, queues, drained } = await inObject();
  using intervals = spyOn(globalThis, "setInterval");
  const news: string[] = [];
  await drained.watch?.(
    () => news.push("wake"),
    () => {},
    (id) => news.push(id),
  );
  const call = (verb: ObjectVerb, ...args: unknown[]) =>
    queues.answer({ queue: "mails", settings, verb, args });
  const newsOf = async (action: unknown) => {
    await action;
    await new Promise(setImmediate);
    return news.splice(0);
  };
  const job = { id: "a", body: "", headers: {}, priority: "normal", delayMs: 60_000, dedupe: false } as const;
  expect(await newsOf(call("enqueue", "request", [job]))).toContain("wake");
  expect(await newsOf(call("runNow", "a"))).toContain("wake");
  expect(await newsOf(call("resume"))).toContain("wake");
  await drained.claim({ leaseId: "lease", max: 1, waitMs: 0 });
  expect(await newsOf(call("cancel", "a"))).toContain("a");
  const entries = [{ seq: 1, waitedMs: 0, dedupeWindowMs: 0, job }];
  expect(
    await newsOf(queues.receive({ sender: "other", source: "orders", target: "mails", entries })),
  ).toContain("wake");
  expect(await newsOf(enqueueSync(storage, mails, null))).toContain("wake");
  expect(intervals).not.toHaveBeenCalled();
});

test("it publishes to a watch without using the storage or waiting for it", async () => {
  const storage = objectStorage();
  const { broker } = new ObjectQueues(storage, Date.now, () => {});
  const drained = new DrainingBroker(broker, () => new Promise(() => {})).queue("mails", settings);
  await drained.open();
  const texts: string[] = [];
  const onPublish = (text: string) => void texts.push(text);
  await drained.watchJob!("a", { endsOnly: false, forMs: 60_000, onChange: () => {}, onPublish });
  using statements = spyOn(storage.sql, "exec");
  expect([await drained.publish!("a", "one"), await drained.publish!("b", "two")]).toEqual([true, false]);
  expect(texts).toEqual(["one"]);
  expect(statements).not.toHaveBeenCalled();
});
