/** A Worker whose object drains a broker, with a batch handler that acks single jobs. */
import { type BatchJob, createJobs, queue } from "../../../../runtimes/app/mod.ts";

function sendAll(batch: readonly BatchJob<string>[]): void {
  for (const job of batch) job.ack();
}

const mails = queue<string>("mails").handleBatch(sendAll, { limits: { rate: { jobs: 2, per: "1s" } } });
const jobs = createJobs({ queues: [mails], plan: "paid", budget: { maxJobs: 20 } });

export async function inspect(id: string): Promise<(number | undefined)[]> {
  return [(await jobs.drain()).expired, (await jobs.find(mails, id))?.triedMs];
}

export class EddyQueue extends jobs.QueueObject {}
export default { fetch: jobs.dashboard(), scheduled: jobs.scheduled };
