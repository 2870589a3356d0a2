/**
 * The queue and the routes of the Workers that use Eddy.
 *
 * @module
 */
import { env } from "cloudflare:workers";
import { BODY, routes } from "./routes.js";

export function withEddy({ createJobs, queue }, options = {}) {
  let ran = 0;
  const emails = queue(env.QUEUE).handle(() => {
    ran += 1;
  });
  const jobs = createJobs({ queues: [emails], plan: env.PLAN, ...options });
  return routes({
    enqueue: () => jobs.enqueue(emails, BODY),
    fill: ({ jobs: count }) => jobs.enqueueMany(emails, Array(count).fill({ body: BODY })),
    async cron() {
      ran = 0;
      await jobs.scheduled({ cron: "* * * * *" });
      return ran;
    },
  });
}
