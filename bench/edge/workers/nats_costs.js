/**
 * A Worker with `eddy/app`, set up for one of `bench/nats/invocations.ts`.
 *
 * @module
 */
import { env } from "cloudflare:workers";
import { createJobs, queue } from "eddy/app";
import { BODY, routes } from "./routes.js";

const { enqueue, runs, queues: length = 1, isWorkflow, isOrdered } = JSON.parse(env.INVOCATION);
const options = isOrdered ? { limits: { perKey: { ordered: true } } } : {};
let ran = 0;
const work = () => {
  ran += 1;
};
const queues = Array.from({ length }, (_, at) =>
  isWorkflow
    ? queue(`q${at}`).workflow((run) => run.step("work", work), options)
    : queue(`q${at}`).handle(work, options),
);
const jobs = createJobs({ queues, plan: "paid", budget: runs > 1 ? { maxJobs: runs } : {} });

export default routes({
  enqueue: () => jobs.enqueue(queues[0], BODY, enqueue),
  async fill({ jobs: count, bytes, delay, keys }) {
    const body = bytes ? "x".repeat(bytes) : BODY;
    const all = Array.from({ length: count }, (_, at) => ({ body, delay, key: keys && `k${at % keys}` }));
    while (all.length > 0) await jobs.enqueueMany(queues[0], all.splice(0, bytes ? 10 : 500));
  },
  async cron() {
    ran = 0;
    await jobs.scheduled({ cron: "* * * * *" });
    return ran;
  },
});
