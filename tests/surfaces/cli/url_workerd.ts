import { createJobs } from "../../../runtimes/app/cloudflare.ts";
import { options } from "./url_queues.ts";

const jobs = createJobs({ ...options, plan: "free" });

export class EddyQueue extends jobs.QueueObject {}

export default { fetch: jobs.dashboard() };
