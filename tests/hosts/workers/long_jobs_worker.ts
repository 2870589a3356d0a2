/** A Worker with short jobs, and long ones that ignore their signal. Some jobs call the sink when they end. */
import { createJobs, queue } from "../../../runtimes/app/workers_nats.ts";

const handler = async ({ id, attempt, body: { ms, sink } }) => {
  await new Promise((resolve) => setTimeout(resolve, ms));
  if (sink) await fetch(`${sink}/${id}?attempt=${attempt}`);
};

const jobs = createJobs({
  queues: [queue("mixed").handle(handler), queue("long").handle(handler)],
  plan: "free",
  log: () => {},
});

// The default of 50 jobs would end a drain before its requests do.
export default { scheduled: () => jobs.drain({ budget: { maxJobs: 200, maxTime: 900_000 } }) };
