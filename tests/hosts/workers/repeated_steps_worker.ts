/** A Worker with one workflow. Each step fetches one of the URLs in the run's body. */
import { createJobs, queue } from "../../../runtimes/app/workers_nats.ts";

async function fetchAll(run) {
  for (const [at, url] of run.body.entries())
    await run.step(`call ${at}`, async () => void (await (await fetch(url)).text()));
}

const jobs = createJobs({ queues: [queue("orders").workflow(fetchAll, { concurrency: 10 })] });

export class EddyQueue extends jobs.QueueObject {}
export default { scheduled: jobs.scheduled };
