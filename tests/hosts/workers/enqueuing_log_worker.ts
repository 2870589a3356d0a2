/** An app whose log sends each line through a queue. */
import { env } from "cloudflare:workers";
import { createJobs, queue } from "../../../runtimes/app/workers_nats.ts";

const report = async (what) => await (await fetch(`${env.SINK}/${what}`)).text();
const mails = queue("mails").handle((job) => job.log.info("Sent"));
const lines = queue("lines").handle((job) => report(`shipped.${job.body}`));
const jobs = createJobs({
  queues: [mails, lines],
  async log(_, message) {
    await report(`logged.${message}`);
    await jobs.enqueue(lines, message);
    await report(`enqueued.${message}`);
  },
  ...JSON.parse(env.APP),
});

export class EddyQueue extends jobs.QueueObject {}

export default {
  fetch: async () => Response.json(await jobs.enqueue(mails, 1)),
  scheduled: jobs.scheduled,
};
