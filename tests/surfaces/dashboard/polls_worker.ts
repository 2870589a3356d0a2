import { env } from "cloudflare:workers";
import { createJobs, every, queue, schedules } from "../../../runtimes/app/workers_nats.ts";

const queues = Array.from({ length: Number(env.QUEUES) }, (_, n) => queue(`q${n}`));
const jobs = createJobs({
  queues: queues.map((one) => one.handle(() => {})),
  ...(env.EVERY && { schedules: schedules(every("tick", env.EVERY, queues[0], {})) }),
});
const dashboard = () => jobs.dashboard({ authorize: () => true });
const warm = dashboard();

export class EddyQueue extends jobs.QueueObject {}
export default {
  // A new route remembers no search, like a new isolate.
  fetch: (request) => (request.headers.has("warm") ? warm : dashboard())(request),
  scheduled: jobs.scheduled,
};
