import { jobs } from "./worker.ts";

/** Bound as `EDDY_DRAINS`, it runs the jobs as soon as they are due. */
export class EddyQueue extends jobs.QueueObject {}

/** Takes jobs by HTTP: `POST /v1/queues/greetings/jobs`. The cron finds those of other programs. */
export default { fetch: jobs.dashboard(), scheduled: jobs.scheduled };
