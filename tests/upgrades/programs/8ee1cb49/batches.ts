import { type BatchJob, createJobs, queue } from "../../../../runtimes/app/mod.ts";
import type { BatchHandler, Job, QueueDefinition } from "../../../../src/mod.ts";

const pings = queue<string>("pings").returns<number>();

// The promise passes a Response to `ack`, and the handler returns another type than the queue declares.
export const bound = pings.handleBatch((batch) =>
  Promise.all(batch.map((job) => fetch(job.body).then(job.ack.bind(job)))),
);
export const unbound = pings.handleBatch((batch) => batch.map((job) => fetch(job.body).then(job.ack)));

const named: BatchHandler<string, BatchJob<string>> = (batch) => batch[0]?.ack();
export const declared = pings.handleBatch(named);
export const widened: QueueDefinition<string> = pings;
export const fake = (job: Job<string>): BatchJob<string> => ({ ...job, ack() {} });
export const noArguments: Parameters<BatchJob["ack"]> = [];

// A generic `handleBatch` would make these two types circular.
const again = pings.handleBatch(() => jobs.enqueue(again, "next"));
export const jobs = createJobs({ queues: [again] });
