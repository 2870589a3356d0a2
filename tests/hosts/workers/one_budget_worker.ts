/** A cron with work of its own. Its text lists that work, as in "enqueue=25 drain=1". */
import { env } from "cloudflare:workers";
import { createJobs, queue } from "../../../runtimes/app/workers_nats.ts";

const mails = queue("mails").handle(async (job) => {
  if (job.body === "quiet") return;
  await (await job.fetch(`${env.RECEIVER}/mail/${job.id}`)).text();
  if (job.body === "large") await perform("fetch=30");
  if (job.body !== "chain") return;
  await jobs.enqueue(mails, "chain");
  jobs.drainInBackground();
});
const jobs = createJobs({ queues: [mails], ...JSON.parse(env.OPTIONS) });

const WORK = {
  enqueue: () => jobs.enqueue(mails, "mail"),
  chain: () => jobs.enqueue(mails, "chain"),
  large: () => jobs.enqueue(mails, "large"),
  backlog: () => jobs.enqueueMany(mails, Array(100).fill({ body: "mail" })),
  quiet: () => jobs.enqueueMany(mails, Array(100).fill({ body: "quiet" })),
  fetch: async () => (await fetch(env.RECEIVER)).text(),
  drain: () => jobs.scheduled(),
  beside: () => Promise.all([jobs.scheduled(), perform("fetch=10")]),
};

async function perform(text) {
  for (const [name, times = 1] of text.split(" ").map((part) => part.split("=")))
    for (let done = 0; done < times; done++) await WORK[name]();
}

export default {
  scheduled: ({ cron }) => perform(cron),
  fetch: async () => Response.json(await jobs.counts(mails)),
};
