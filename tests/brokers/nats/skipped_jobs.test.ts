/**
 * A server that is killed while it replaces a stream's last file has no file afterwards, and numbers new jobs
 * from 1 again. These tests remove the file themselves, because that moment lasts microseconds.
 */
import { expect, test } from "bun:test";
import { cp, readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { ACK, ids, idsOf, job, put, settle, take } from "../../../adapters/conformance/steps.ts";
import type { BrokerQueue, NewJob } from "../../../src/broker.ts";
import { eventually } from "../../support/eventually.ts";
import { natsForFile } from "../../support/nats_fixture.ts";

const nats = natsForFile();
const newest = natsForFile(undefined, { version: "newest" });

/** Runs jobs until so many have come. Returns their ids. */
async function run(queue: BrokerQueue, count: number): Promise<string[]> {
  const came: string[] = [];
  const runSome = async () => {
    const deliveries = await take(queue);
    if (deliveries.length > 0) await settle(queue, deliveries, ACK);
    came.push(...ids(deliveries));
    return came;
  };
  return eventually(runSome, ({ length }) => length >= count);
}

/** Restarts the server without the files of a queue's jobs. */
async function restartEmpty({ name }: BrokerQueue): Promise<void> {
  await nats.server.shutDown();
  const folder = nats.server.messagesFolder(`EDDY_JOBS_${name}`);
  for (const file of await readdir(folder)) await rm(join(folder, file));
  await nats.kill();
}

async function forgetSequence(queue: BrokerQueue, more: Partial<NewJob> = {}): Promise<void> {
  await put(queue, ...idsOf("old", 5).map((id) => job(id, more)));
  await run(queue, 5);
  await restartEmpty(queue);
}

test.each([
  ["fewer jobs than before", 3, "normal"],
  ["more jobs than before", 8, "normal"],
  ["jobs of another priority", 3, "high"],
] as const)("a new worker gets all that came meanwhile: %s", async (_, count, priority) => {
  const name = nats.name();
  await forgetSequence(await nats.open(name), { priority });
  const wanted = idsOf("new", count);
  await put(await nats.open(name), ...wanted.map((id) => job(id, { priority })));
  const warnings: string[] = [];
  const worker = await nats.open(name, { onWarning: (text) => warnings.push(text) });
  expect(await run(worker, count)).toEqual(wanted);
  expect(warnings).toEqual([expect.stringContaining(`eddy_${priority} of the stream EDDY_JOBS_${name}`)]);
});

test.each([
  ["2.10", nats, "Update nats-server"],
  ["the newest server", newest, "Check that the server's disk has room"],
])("if the stream's files miss the last acks, the advice fits %s", async (_, on, advice) => {
  const name = on.name();
  await put(await on.open(name), "a", "b");
  const folder = on.server.messagesFolder(`EDDY_JOBS_${name}`);
  const earlier = join(folder, "../earlier");
  await on.server.shutDown();
  await cp(folder, earlier, { recursive: true });
  await on.kill();
  await run(await on.open(name), 2);
  await on.server.shutDown();
  await rm(folder, { recursive: true });
  await cp(earlier, folder, { recursive: true });
  await on.kill();
  const warnings: string[] = [];
  await take(await on.open(name, { onWarning: (text) => warnings.push(text) }));
  expect(warnings).toEqual([expect.stringContaining(`creates it again. ${advice}`)]);
});

test("workers that reconnect together get the jobs that come later", async () => {
  const name = nats.name();
  const open = () => nats.open(name, { onWarning: () => {} });
  const workers = await Promise.all([open(), open(), open()]);
  await forgetSequence(workers[0]);
  // A claim fails if another worker deletes the consumer just then.
  await Promise.allSettled(workers.map((worker) => take(worker)));
  for (const [at, worker] of workers.entries()) {
    await put(worker, `new${at}`);
    expect(await run(worker, 1)).toEqual([`new${at}`]);
  }
});

test("an ack that is sent again deletes no new job with the same sequence", async () => {
  const queue = await nats.open(nats.name());
  await put(queue, "old");
  const held = await eventually(
    () => take(queue),
    ({ length }) => length > 0,
  );
  await restartEmpty(queue);
  await put(await nats.open(queue.name), "new");
  expect(await settle(queue, held, ACK)).toEqual(["done"]);
  await nats.server.shutDown();
  await nats.kill();
  expect(await queue.find?.("new")).toMatchObject({ id: "new" });
});

test("after any other restart the consumer stays, and a held job is not delivered again", async () => {
  const warnings: string[] = [];
  const queue = await nats.open(nats.name(), { onWarning: (text) => warnings.push(text) });
  await put(queue, "done");
  await run(queue, 1);
  await put(queue, "held");
  await eventually(
    () => take(queue),
    ({ length }) => length > 0,
  );
  await nats.server.shutDown();
  await nats.kill();
  await put(queue, "new");
  expect(await run(queue, 1)).toEqual(["new"]);
  expect(warnings).toEqual([]);
});
