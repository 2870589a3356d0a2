import { RedisBroker } from "eddy/adapters/redis";
import { createDashboard, createJobs } from "eddy/workers";
import worker from "./worker.ts";

const broker = (env: Env) =>
  new RedisBroker({ url: env.UPSTASH_REDIS_REST_URL, token: env.UPSTASH_REDIS_REST_TOKEN });
const jobs = createJobs({ worker, broker, plan: "free" });

/** Takes jobs by HTTP: `POST /v1/queues/greetings/jobs`. Runs them by cron, every minute. */
export default { fetch: createDashboard(jobs), scheduled: jobs.scheduled };
