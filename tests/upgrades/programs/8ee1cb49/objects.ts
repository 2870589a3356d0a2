/** A Worker whose slow queue has objects of its own, with a list of schedules and a time limit for requests. */
import {
  type Broker,
  type ClaimRequest,
  createJobs,
  type JobsOptions,
  queue,
} from "../../../../runtimes/app/mod.ts";
import { cron, every } from "../../../../src/schedules/mod.ts";

const summaries = queue<string>("summaries", { dedupeWindow: 0 }).handle((job) => job.body.length);
const options: JobsOptions = { objects: { summaries: 4 }, locationHint: "weur", requestTimeout: "5s" };
const schedules = [
  cron("monthly", "0 6 1 * *", summaries, "month"),
  every("hourly", "1h", summaries, "hour"),
];
const jobs = createJobs({ ...options, queues: [summaries], schedules });

export const listed: Parameters<typeof createJobs>[0] = { schedules, requestTimeout: 5_000 };
export const searchLimit: Parameters<NonNullable<Broker["queues"]>>[1] = 10;

export function paceOf(request: ClaimRequest): number | undefined {
  return request.jobsPerSecond;
}

export class EddyQueue extends jobs.QueueObject {}
export default { fetch: jobs.dashboard(), scheduled: jobs.scheduled };
