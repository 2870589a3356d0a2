import { chatResponse } from "eddy/ai";
import { createJobs } from "eddy/app/objects";
import worker, { chats } from "./worker.ts";

const jobs = createJobs({ worker, plan: "free" });
const dashboard = jobs.dashboard({ basePath: "/jobs" });
export class EddyQueue extends jobs.QueueObject {}
export default {
  fetch(request: Request): Promise<Response> {
    // Anyone who knows a chat's id may use it. Check your user here.
    const [, id] = /^\/chats\/([\w-]{36})$/.exec(new URL(request.url).pathname) ?? [];
    return id ? chatResponse(jobs, chats, id, request) : dashboard(request);
  },
};
