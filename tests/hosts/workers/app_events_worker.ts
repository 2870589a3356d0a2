/** An app with the option `on`. It responds with the ids of the dead letters that it has heard of. */
import { MemoryBroker } from "../../../adapters/memory.ts";
import { createJobs, type EventListener, queue } from "../../../runtimes/app/cloudflare.ts";

const dead: string[] = [];
const on: EventListener = (event) => {
  if (event.type === "finished" && event.verdict === "dead") dead.push(event.jobId);
};
const doomed = queue("doomed").handle((job) => job.deadLetter("No luck"));
const options = { queues: [doomed], log: () => {}, on };
const inObject = createJobs(options);
// Each invocation closes its broker, but the jobs have to stay.
const memory = Object.assign(new MemoryBroker({ now: () => Date.now() }), { close: async () => {} });
const drained = createJobs({ ...options, broker: () => memory });

export class Queues extends inObject.QueueObject {}

export default {
  scheduled: drained.scheduled,
  async fetch(request: Request) {
    const id = new URL(request.url).pathname.slice(1);
    if (id === "") return Response.json(dead);
    await (id === "object" ? inObject : drained).enqueue(doomed, 1, { id });
    if (id === "route") return drained.cron({ secret: "secret" })(request);
    if (id === "budget") await drained.enqueue(doomed, 1, { id: "left" });
    if (id === "budget") drained.drainInBackground({ budget: { maxJobs: 1 } });
    return Response.json(id);
  },
};
