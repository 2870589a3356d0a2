/**
 * A server that is killed while it replaces a stream's last file has no file afterwards, and numbers new jobs
 * from 1 again. These tests remove the file themselves, because that moment lasts microseconds.
 */
import { expect, test } from "bun:test";
import { cp, readdir, readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import { ACK, ids, idsOf, put, settle, take } from "../../../adapters/conformance/steps.ts";
import { createJobs, queue as define } from "../../../runtimes/app/mod.ts";
import type { BrokerQueue } from "../../../src/broker.ts";
import { eventually } from "../../support/eventually.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { until } from "../../support/until.ts";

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
async function restartEmpty({ name }: { name: string }): Promise<void> {
  await nats.server.shutDown();
  const folder = nats.server.messagesFolder(`EDDY_JOBS_${name}`);
  for (const file of await readdir(folder)) await rm(join(folder, file));
  await nats.kill();
}

async function forgetSequence(queue: BrokerQueue): Promise<void> {
  await put(queue, ...idsOf("old", 5));
  await run(queue, 5);
  await restartEmpty(queue);
}

/** Stores jobs as another program does. */
async function publish(name: string, bodies: readonly string[], priority = "normal"): Promise<void> {
  const subject = `eddy.jobs.${name}${priority === "normal" ? "" : `.${priority}`}`;
  for (const body of bodies) await nats.operator.publish(subject, JSON.stringify(body));
}

/** An app with one queue, which notes the bodies that it runs. */
function appOn(name: string, handler = async (_body: string) => {}) {
  const [ran, warnings] = [[], []];
  const work = define(name).handle(async ({ body }) => {
    ran.push(body);
    await handler(body);
  });
  const broker = () => nats.connect({ onWarning: (text) => warnings.push(text) });
  const jobs = createJobs({ queues: [work], broker, log: () => {}, onError: () => {} });
  return { jobs, work, ran, warnings, [Symbol.asyncDispose]: () => jobs.close() };
}

/** Waits until a consumer's file has so many acks. The server writes it late, and not always at a shutdown. */
async function untilSaved({ server }, name: string, acks: number, priority = "normal"): Promise<void> {
  const file = join(server.messagesFolder(`EDDY_JOBS_${name}`), `../obs/eddy_${priority}/o.dat`);
  // The number follows a header of two bytes.
  await until("the acks are saved", async () => (await readFile(file).catch(() => []))[2] >= acks);
}

/** Runs five jobs, so that the consumer of this priority is ahead after `restartEmpty`. */
async function runOld({ jobs, work }, priority = "normal"): Promise<void> {
  for (const body of idsOf("old", 5)) await jobs.enqueue(work, body, { priority });
  expect(await jobs.drain()).toMatchObject({ acked: 5 });
  await untilSaved(nats, work.name, 5, priority);
}

test.each([
  ["fewer jobs than before", 3, "normal"],
  ["more jobs than before", 8, "normal"],
  ["jobs of another priority", 3, "high"],
] as const)("a drain gets all that came meanwhile: %s", async (_, count, priority) => {
  await using app = appOn(nats.name());
  await runOld(app, priority);
  await restartEmpty(app.work);
  const { name } = app.work;
  await publish(name, idsOf("new", count), priority);
  await using next = appOn(name);
  await next.jobs.drain();
  expect(next.ran).toEqual(idsOf("new", count));
  expect(next.warnings).toEqual([
    expect.stringContaining(`eddy_${priority} of the stream EDDY_JOBS_${name}`),
  ]);
});

test.each(["normal", "high"])("a running worker repairs the consumer by itself: %s", async (priority) => {
  await using app = appOn(nats.name());
  await runOld(app, priority);
  await app.jobs.start();
  await restartEmpty(app.work);
  await publish(app.work.name, ["new"], priority);
  await until("the new job runs", () => app.ran.includes("new"));
  expect(app.warnings).toEqual([expect.stringContaining("would skip jobs")]);
});

test("a running drain repairs the consumer by itself", async () => {
  await using app = appOn(nats.name(), async (body) => {
    if (body !== "crash") return;
    await restartEmpty(app.work);
    await publish(app.work.name, ["new"]);
  });
  await runOld(app);
  await app.jobs.enqueue(app.work, "crash");
  await app.jobs.drain();
  expect(app.ran.slice(5)).toEqual(["crash", "new"]);
});

test("skipped jobs outlast a second restart before any worker connects", async () => {
  const name = nats.name();
  await using app = appOn(name);
  await runOld(app);
  await restartEmpty(app.work);
  const bodies = idsOf("new", 8);
  for (const body of bodies) await app.jobs.enqueue(app.work, body);
  await nats.server.shutDown();
  await nats.kill();
  await using worker = appOn(name);
  await worker.jobs.drain();
  expect(worker.ran).toEqual(bodies);
});

test.each([
  ["2.10", nats],
  ["the newest server", newest],
])("a consumer is repaired if the stream's files miss the last acks, on %s", async (_, on) => {
  const name = on.name();
  await put(await on.open(name), "a", "b");
  const folder = on.server.messagesFolder(`EDDY_JOBS_${name}`);
  const earlier = join(folder, "../earlier");
  await on.server.shutDown();
  await cp(folder, earlier, { recursive: true });
  await on.kill();
  await run(await on.open(name), 2);
  await untilSaved(on, name, 2);
  await on.server.shutDown();
  await rm(folder, { recursive: true });
  await cp(earlier, folder, { recursive: true });
  await on.kill();
  const warnings: string[] = [];
  await take(await on.open(name, { onWarning: (text) => warnings.push(text) }));
  expect(warnings).toEqual([expect.stringContaining("check that its disk has room")]);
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
  await publish(queue.name, ["new"]);
  expect(await settle(queue, held, ACK)).toEqual(["done"]);
  await nats.server.shutDown();
  await nats.kill();
  const { message } = await nats.operator.api(`STREAM.MSG.GET.EDDY_JOBS_${queue.name}`, { seq: 1 });
  expect(atob(message.data)).toBe('"new"');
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
