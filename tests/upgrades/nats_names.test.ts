// needs: nats, history
/** Runs a worker of 0.5.0 beside names that it does not accept. */
import { expect, test } from "bun:test";
import { queue } from "../../src/mod.ts";
import { every } from "../../src/schedules/mod.ts";
import { eventually } from "../support/eventually.ts";
import { startNatsAccount } from "../support/nats_account.ts";
import { defineWorker, drain, Producer, Schedules } from "../support/parts.ts";
import { load, ROOT, unpack } from "./stored/releases.ts";

const log = () => {};

async function open(root: string, url: string) {
  const { NatsBroker } = await import(`${root}/adapters/nats/mod.ts`);
  const version = await load(root, new NatsBroker({ url }));
  return { ...version, deps: { broker: version.broker, platform: version.platform } };
}

test("it answers a parent in a queue with a colon, and carries out a schedule that an id names", async () => {
  using folder = unpack("8cfdef4d");
  await using nats = await startNatsAccount({ config: "" });
  await using old = await open(folder.root, nats.url);
  await using today = await open(ROOT, nats.url);
  const labels = queue<string>("labels");
  const orders = queue("shop:orders").workflow((run) => run.invoke("label", labels, "child"));
  const producer = new Producer(today.deps);
  await producer.enqueue(orders, null, { id: "a" });
  await new Schedules(today.deps).set(every("Zoë M:1", "1s", labels, "tick"));

  const ticks: string[] = [];
  const printer = old.eddy.queue("labels").handle((job) => {
    if (job.body === "tick") ticks.push(job.id);
    return "printed";
  });
  const definition = old.eddy.defineWorker({ queues: [printer], schedules: old.schedules?.schedules(), log });
  const worker = await old.eddy.startWorker(definition, old.deps);
  await using _ = { [Symbol.asyncDispose]: async () => void (await worker.stop()) };
  const read = async () => {
    await drain(defineWorker({ queues: [orders], log }), today.deps);
    return await producer.find(orders, "a");
  };
  expect(await eventually(read, (job) => job?.state === "done" && ticks.length > 0)).toMatchObject({
    result: "printed",
  });
  expect(ticks[0]).toStartWith("Zoë M:1@");
});
