/** The story on the free plan: in a Durable Object, or in Redis with a cron. */
import { createJobs } from "../../../../runtimes/app/cloudflare.ts";
import { stories } from "./story.ts";

const jobs = createJobs({ queues: [stories], plan: "free" });

export class EddyQueue extends jobs.QueueObject {}

export default { fetch: jobs.dashboard(), scheduled: jobs.scheduled };
