import { env } from "cloudflare:workers";
import * as eddy from "../../../runtimes/app/workers_nats.ts";
import { appOf } from "./app.ts";

const { maxTime, ...app } = JSON.parse(env.APP);
const jobs = appOf(eddy, app);

export class EddyQueue extends jobs.QueueObject {}
export default {
  fetch: jobs.dashboard({ authorize: () => true }),
  scheduled: maxTime ? () => jobs.drain({ budget: { maxTime } }) : jobs.scheduled,
};
