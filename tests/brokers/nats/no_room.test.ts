/** Tests full streams while delayed jobs become due. Other jobs continue, and make space for them. */
import { expect, test } from "bun:test";
import { ACK, ids, job, put, settle, take } from "../../../adapters/conformance/steps.ts";
import type { BrokerQueue } from "../../../src/broker.ts";
import { natsForFile } from "../../support/nats_fixture.ts";

const nats = natsForFile();

async function limit(name: string, max_msgs: number): Promise<void> {
  const { config } = await nats.operator.api<{ config: object }>(`STREAM.INFO.EDDY_JOBS_${name}`);
  const changed = await nats.operator.api(`STREAM.UPDATE.EDDY_JOBS_${name}`, { ...config, max_msgs });
  expect(changed.error).toBeUndefined();
}

async function untilDue(queue: BrokerQueue): Promise<void> {
  const deadline = performance.now() + 10_000;
  while (((await queue.sizes?.())?.delayed ?? 0) > 0) {
    if (performance.now() > deadline) throw new Error("Waited ten seconds in vain until jobs were due");
    await Bun.sleep(5);
  }
}

test("if the stream is full, ready jobs are delivered, due jobs follow once there is space, and an empty claim says why", async () => {
  const name = nats.name();
  const queue = await nats.open(name);
  const delayed = Array.from({ length: 4 }, (_, n) => job(`due-${n}`, { delayMs: 100 }));
  await put(queue, ...delayed, "a", "b");
  await limit(name, 6);
  await untilDue(queue);
  const ready = await take(queue, 10);
  expect(ids(ready)).toEqual(["a", "b"]);
  const failed = await take(queue).then(
    () => undefined,
    (error: unknown) => error,
  );
  expect(failed).toMatchObject({ name: "BrokerError" });
  expect((failed as Error).message).toContain("maximum messages exceeded. It is full. Raise the limit");
  expect(await settle(queue, ready, ACK)).toEqual(["done", "done"]);
  const due: string[] = [];
  while (due.length < 4) {
    const some = await take(queue, 10);
    due.push(...ids(some));
    await settle(queue, some, ACK);
  }
  expect(due.sort()).toEqual(["due-0", "due-1", "due-2", "due-3"]);
  expect(await queue.sizes?.()).toMatchObject({ ready: 0, delayed: 0, held: 0 });
});
