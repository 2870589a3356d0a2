/** The queue of the example Workers in a Durable Object, as the template `workers` has it. */
import { emails } from "../../../examples/emails.ts";
import { createDashboard, createJobs, createQueueObject } from "../../../runtimes/app/workers_mod.ts";

const jobs = createJobs({ queues: [emails] });

export class EddyQueue extends createQueueObject(jobs) {}

export default { fetch: createDashboard(jobs) };
