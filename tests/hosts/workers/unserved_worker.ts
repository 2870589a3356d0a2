/** An app that sends jobs to queues without handlers. It responds with the queues that it has warned of. */
import { createJobs, queue } from "../../../runtimes/app/cloudflare.ts";

const warned: unknown[] = [];
const parents = queue("parents").workflow((run) => run.invoke("child", queue("children"), 1));
const jobs = createJobs({
  queues: [parents],
  log(level, message, fields) {
    if (level === "warn" && message.includes("Add it to queues")) warned.push(fields.queue);
  },
});

export class Queues extends jobs.QueueObject {}

export default {
  async fetch(request: Request) {
    if (request.method === "POST") await jobs.enqueue(queue(await request.text()), 1);
    return Response.json(warned);
  },
};
