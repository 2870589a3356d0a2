/**
 * Runs jobs with BullMQ. Timed as with Eddy: from the first job's start until Redis has confirmed the last
 * one.
 *
 * @module
 */

import { Queue, Worker } from "bullmq";
import { addJobs, type BulkLoad, stopwatch } from "../support/bulk_work.ts";
import { params, tell } from "../support/contender.ts";
import { collectGarbage } from "../support/here.ts";

export interface BullParams extends BulkLoad {
  readonly port: number;
}

const { port, jobs, warmUp, concurrency, jobMs, keepsDone } = params<BullParams>();
const connection = { host: "127.0.0.1", port, maxRetriesPerRequest: null };

async function run(name: string, count: number, waitMs: number): Promise<number> {
  const queue = new Queue(name, { connection });
  await addJobs(queue, count, keepsDone);
  const watch = stopwatch(count, waitMs);
  const worker = new Worker(name, watch.process, { connection, concurrency, autorun: false });
  worker.on("completed", watch.completed);
  worker.on("error", watch.failed);
  const running = worker.run();
  const ms = await watch.ms;
  await worker.close();
  await running;
  await queue.obliterate({ force: true });
  await queue.close();
  return ms;
}

const unique = crypto.randomUUID();
if (warmUp > 0) await run(`warm-${unique}`, warmUp, 0);
collectGarbage();
tell({ ms: await run(`work-${unique}`, jobs, jobMs) });
