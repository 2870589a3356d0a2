/** A Cloudflare Worker whose queue is a Durable Object. It responds with the outcome of the posted cell. */
import { createJobs } from "../../../runtimes/app/cloudflare.ts";
import { outcomeOf, work } from "./cell.ts";

const jobs = createJobs({ queues: [work], plan: "paid", log() {} });

export class EddyQueue extends jobs.QueueObject {}

export default { fetch: async (request) => Response.json(await outcomeOf(jobs, await request.json())) };
