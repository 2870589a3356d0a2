/** An app whose steps and handlers leave a late request to the `waitUntil` of their context. */
import { createJobs, queue } from "../../../runtimes/app/workers_nats.ts";
import { createQueueHandler } from "../../../runtimes/cloudflare/mod.ts";

let contexts = 0;

const context: NonNullable<Parameters<typeof createJobs>[0]>["context"] = ({ env, waitUntil }) => {
  const number = ++contexts;
  let isDisposed = false;
  return {
    trace(name: string) {
      const url = `${env.API}/${name}/${number}/${isDisposed ? "disposed" : "open"}`;
      waitUntil(new Promise((resolve) => setTimeout(resolve, 500)).then(() => fetch(url)));
    },
    [Symbol.dispose]() {
      isDisposed = true;
    },
  };
};

const orders = queue("orders").workflow(async (run) => {
  await run.step("charge", (step) => Object(step.context).trace("charge"));
  await run.waitFor("packed");
  await run.step("ship", (step) => Object(step.context).trace("ship"));
});
const mails = queue("mails").handle((job) => Object(job.context).trace("mail"));
const jobs = createJobs({ queues: [orders], context });

export class EddyQueue extends jobs.QueueObject {}

export default {
  async fetch(request: Request) {
    if (new URL(request.url).pathname === "/order") await jobs.enqueue(orders, null, { id: "o" });
    else {
      await jobs.signal(orders, "o", "packed");
      void jobs.drainInBackground();
    }
    return Response.json(null);
  },
  scheduled: jobs.scheduled,
  queue: createQueueHandler({
    definition: () => createJobs({ queues: [mails], context }).worker(),
    deadLetters: "dead_letter_queue",
  }),
};
