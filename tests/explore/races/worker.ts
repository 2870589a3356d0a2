/** A Cloudflare Worker whose queues are Durable Objects. It responds with the history of the posted plan. */
import { createJobs } from "../../../runtimes/app/cloudflare.ts";
import { play, queuesOf } from "./play.ts";

const queues = queuesOf("object");
const jobs = createJobs({ queues: Object.values(queues), plan: "paid", log() {} });

export class EddyQueue extends jobs.QueueObject {}

export default {
  async fetch(request) {
    const plan = await request.json();
    const callers = plan.places.map(() => ({ jobs }));
    return Response.json(await play(plan, queues, callers));
  },
};
