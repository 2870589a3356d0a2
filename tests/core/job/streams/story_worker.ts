/** The story on the free plan: in a Durable Object, or in Redis with a cron. */
import { createJobs, queue } from "../../../../runtimes/app/cloudflare.ts";
import { story } from "./story.ts";

const jobs = createJobs({ queues: [queue("stories").workflow(story)], plan: "free" });

export class EddyQueue extends jobs.QueueObject {}

export default { fetch: jobs.dashboard(), scheduled: jobs.scheduled };
