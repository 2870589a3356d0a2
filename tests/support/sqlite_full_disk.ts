/**
 * Tests a queue on a full disk: `bun sqlite_full_disk.ts SCENARIO FOLDER`. Fills the folder's file system
 * completely, and refuses a large one. Prints as JSON what still works.
 *
 * @module
 */
import { randomUUID } from "node:crypto";
import { closeSync, openSync, statfsSync, writeSync } from "node:fs";
import { join } from "node:path";
import { ACK, idsOf, job, take } from "../../adapters/conformance/steps.ts";
import { bunSqlite } from "../../adapters/sqlite/bun_driver.ts";
import { SqliteBroker } from "../../adapters/sqlite/mod.ts";
import { createJobs, queue as named } from "../../runtimes/app/mod.ts";
import type { BrokerQueue, Delivery, Verdict } from "../../src/broker.ts";
import { diagnosesOf } from "../brokers/full/cell.ts";
import { SETTINGS } from "./sqlite_scratch.ts";

const SMALL_BYTES = 64 * 1024 * 1024;

const [scenario = "", folder = ""] = process.argv.slice(2);
const { bsize, blocks } = statfsSync(folder);
if (bsize * blocks > SMALL_BYTES) throw new Error(`The file system of ${folder} is too large to fill`);

async function open() {
  const broker = new SqliteBroker({ database: bunSqlite({ file: join(folder, "jobs.db") }) });
  const queue = broker.queue("work", SETTINGS);
  await queue.open();
  return { broker, queue };
}

function put(queue: BrokerQueue, count: number) {
  // Jobs with chosen ids leave a row when they finish.
  const jobs = idsOf(randomUUID(), count).map((id) => job(id, { body: "x".repeat(1000), dedupe: true }));
  return queue.enqueue(randomUUID(), jobs);
}

/**
 * Enqueues until there is no space for a single job. Returns the number of accepted jobs, and the last error.
 */
async function putAll(queue: BrokerQueue) {
  let accepted = 0;
  let refusal = "";
  for (const count of [100, 10, 1]) {
    try {
      for (; ; accepted += count) await put(queue, count);
    } catch (error) {
      refusal = (error as Error).message;
    }
  }
  return { accepted, refusal };
}

/** Fills the rest of the disk with another file. Returns how many bytes are left. */
function fill(): number {
  const file = openSync(join(folder, `other-${randomUUID()}`), "w");
  try {
    for (;;) writeSync(file, Buffer.alloc(4096));
  } catch (error) {
    if ((error as { code?: string }).code !== "ENOSPC") throw error;
  } finally {
    closeSync(file);
  }
  return statfsSync(folder).bavail * bsize;
}

/** Claims and acks until the queue is empty. Returns how many jobs ran. */
async function work(queue: BrokerQueue, verdict: (job: Delivery) => Verdict = () => ACK): Promise<number> {
  for (let ran = 0; ;) {
    const deliveries = await take(queue, 16);
    if (deliveries.length === 0) return ran;
    const results = await queue.settle(
      deliveries.map((delivery) => ({ delivery, verdict: verdict(delivery) })),
    );
    ran += results.filter((result) => result === "done").length;
  }
}

/** Fills the disk, and runs all jobs with this verdict. Returns how many did not run. */
async function workFull(verdict: (job: Delivery) => Verdict) {
  const { broker, queue } = await open();
  const { accepted } = await putAll(queue);
  const freeBytes = fill();
  const lost = accepted - (await work(queue, verdict));
  await broker.close();
  return { freeBytes, lost };
}

function kept() {
  return workFull(() => ({ kind: "ack", keep: { forMs: 60_000, most: 100_000 } }));
}

/** Each job adds another one of the same size, which is not counted. */
async function followed() {
  let added = 0;
  const { freeBytes, lost } = await workFull(({ id, body }) => {
    if (id.startsWith("next")) return ACK;
    added += 1;
    const next = job(`next-${id}`, { body });
    return { kind: "ack", enqueue: [{ queue: "work", job: next, dedupeWindowMs: 0 }] };
  });
  return { freeBytes, lost: lost + added };
}

async function fullByEnqueues() {
  const { broker, queue } = await open();
  const { accepted, refusal } = await putAll(queue);
  const freeBytes = fill();
  const lost = accepted - (await work(queue));
  const again = (await put(queue, 500)).length;
  await broker.close();
  return { freeBytes, refusal, lost, again };
}

async function fullWhileClosed() {
  const first = await open();
  for (let n = 0; n < 20; n += 1) await put(first.queue, 100);
  await first.broker.close();
  const freeBytes = fill();
  const { broker, queue } = await open();
  const lost = 2000 - (await work(queue));
  await broker.close();
  return { freeBytes, lost };
}

async function cleared() {
  const { broker, queue } = await open();
  const { accepted } = await putAll(queue);
  const freeBytes = fill();
  const lost = accepted - ((await queue.clear?.(["ready"])) ?? 0);
  const again = (await put(queue, 500)).length;
  await broker.close();
  return { freeBytes, lost, again };
}

/** Returns the causes that a dashboard without a worker shows, before and after the disk has filled. */
async function diagnosed() {
  const { broker, queue } = await open();
  const app = createJobs({
    broker: `sqlite:${join(folder, "jobs.db")}`,
    queues: [named("work").handle(() => {})],
  });
  const causes = async () => (await diagnosesOf(app)).map(({ cause }) => cause);
  await put(queue, 1);
  const before = await causes();
  await putAll(queue);
  fill();
  await take(queue, 16);
  fill();
  const after = await causes();
  await Promise.all([app.close(), broker.close()]);
  return { before, after };
}

const SCENARIOS: Record<string, () => Promise<unknown>> = {
  fullByEnqueues,
  fullWhileClosed,
  cleared,
  kept,
  followed,
  diagnosed,
};
console.log(JSON.stringify(await SCENARIOS[scenario]?.()));
