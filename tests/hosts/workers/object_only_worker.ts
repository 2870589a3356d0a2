/** The queue of the example Workers in a Durable Object, as the template `workers` has it. */
import { createDashboard, createJobs, createQueueObject, queue } from "../../../runtimes/app/workers_mod.ts";

const jobs = createJobs({ queues: [queue("emails").handle(() => {})] });

export class EddyQueue extends createQueueObject(jobs) {}

export default { fetch: createDashboard(jobs) };
