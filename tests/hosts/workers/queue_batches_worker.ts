/** A Worker whose batch handlers call a service. A queue's name says how many requests each call makes. */
import { env } from "cloudflare:workers";
import { createJobs, queue } from "../../../runtimes/app/cloudflare.ts";
import { createQueueHandler } from "../../../runtimes/cloudflare/mod.ts";

let calls = 0;
const REQUESTS = {
  one: () => 1,
  four: () => 4,
  eight: () => 8,
  "six-to-eight": () => [8, 6, 7, 6, 8][calls++ % 5],
  each: (jobs) => jobs,
};

/** Builds new handlers, as a new isolate does. */
function definition() {
  const queues = Object.entries(REQUESTS).map(([name, requestsOf]) =>
    queue(name).handleBatch(
      async (batch) => {
        const requests = requestsOf(batch.length);
        for (let made = 0; made < requests; made++)
          await (await fetch(`${env.SERVICE}/${name}/${made === 0 ? batch.length : 0}`)).text();
      },
      { batchSize: 100 },
    ),
  );
  return createJobs({ queues, log() {} }).worker();
}

const warm = createQueueHandler({ definition, deadLetters: "dead_letter_queue" });

export default {
  queue(batch, env, ctx) {
    const handler = batch.messages[0].body.isCold
      ? createQueueHandler({ definition, deadLetters: "dead_letter_queue" })
      : warm;
    return handler(batch, env, ctx);
  },
};
