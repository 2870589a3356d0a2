import { createJobs } from "eddy/app/objects";
import worker, { greetings } from "./worker.ts";

const jobs = createJobs({ worker, plan: "free" });
const dashboard = jobs.dashboard();
export class EddyQueue extends jobs.QueueObject {}
export default {
  async fetch(request: Request): Promise<Response> {
    if (new URL(request.url).pathname !== "/hello") return dashboard(request);
    return Response.json(await jobs.enqueue(greetings, { name: "Ada" }));
  },
};
