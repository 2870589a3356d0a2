import { env } from "cloudflare:workers";
import { createJobs, createQueueObject, PermanentError, queue } from "../../../runtimes/app/workers_mod.ts";

const broken = queue("broken").handle(() => Promise.reject(new PermanentError("No luck")));
const jobs = createJobs({
  queues: [broken],
  onError: async (_, { id }) => (await fetch(`${(env as { API: string }).API}/${id}`)).text(),
  log() {},
});

export class EddyQueue extends createQueueObject(jobs) {}
export default {
  async fetch() {
    await jobs.enqueueMany(
      broken,
      Array.from({ length: 100 }, (_, body) => ({ body })),
    );
    return Response.json(null);
  },
};
