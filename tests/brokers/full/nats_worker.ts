/** A Cloudflare Worker that runs a backlog, and responds with the numbers of its finished jobs. */
import { createJobs } from "../../../runtimes/app/workers_nats.ts";
import { backlog } from "./nats_inputs.ts";

const done: number[] = [];
const jobs = createJobs({ queues: [backlog("work", done)], log() {} });

export class EddyQueue extends jobs.QueueObject {}

export default { scheduled: jobs.scheduled, fetch: () => Response.json(done) };
