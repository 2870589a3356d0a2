/** The chats of `crowd.ts` in an object on the free plan. */
import { createJobs } from "../../../runtimes/app/cloudflare.ts";
import { OPTIONS, route } from "./crowd.ts";

const jobs = createJobs(OPTIONS);

export const { QueueObject } = jobs;

export default { fetch: (request: Request) => route(jobs, request) };
