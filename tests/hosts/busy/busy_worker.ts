/** The busy app: slow calls, bursts, a rate, a long job, a schedule, a workflow and batches, all at once. */
import { createJobs, every, queue, schedules } from "eddy/app";
import { callService, options, settings, workerOf } from "./inside.ts";

const seconds = (count) => count * 1_000 * settings.scale;
/** A busy machine's delays do not shrink with the scale. */
const timeout = (count) => Math.max(seconds(count), 4_000);

const mails = queue("mails").handle((job) => callService("mails", job.body, job.signal), {
  concurrency: 10,
  limits: { rate: { jobs: 2, per: "1s" } },
  timeout: timeout(5),
});

async function callAndMail({ queue, body, signal }) {
  await callService(queue, body, signal);
  if (body.sendsMail) await jobs.enqueue(mails, { name: `${queue}-${body.name}`, ms: 20, dueAt: Date.now() });
}

const summaries = queue("summaries").handle(callAndMail, { concurrency: 20, timeout: timeout(30) });
const webhooks = queue("webhooks").handle(callAndMail, { concurrency: 10, timeout: timeout(10) });

const reports = queue("reports").handle(
  async ({ id, body }) => {
    if (body === null)
      return await callService("occurrences", { name: id, dueAt: Date.parse(id.split("@")[1]) });
    await callService("reports", body);
    await new Promise((resolve) => setTimeout(resolve, seconds(100)));
    await callService("reports", { name: `${body.name}-end` });
  },
  { concurrency: 1 },
);

const orders = queue("orders").workflow(async (run) => {
  const step = (name, dueAt) =>
    run.step(name, async ({ signal }) => {
      await callService("orders", { ...run.body, name: `${run.body.name}-${name}`, dueAt }, signal);
      return Date.now();
    });
  const reservedAt = await step("reserve", run.body.dueAt);
  const chargedAt = await step("charge", reservedAt);
  await run.sleep("pack", seconds(5));
  await step("ship", chargedAt + seconds(5));
});

const events = queue("events").handleBatch(
  async (batch) => {
    const [{ body, signal }] = batch;
    for (const part of [1, 2, 3])
      await callService("lookups", { ...body, name: `${body.name}-${part}` }, signal);
    await callService("events", { ...body, name: batch.map((job) => job.body.name).join() }, signal);
  },
  { batchSize: 20, concurrency: 4 },
);

const idle = [1, 2, 3, 4, 5].map((n) => queue(`idle${n}`).handle(callAndMail));

export const jobs = createJobs({
  ...options,
  queues: [summaries, webhooks, mails, reports, orders, events, ...idle],
  schedules: schedules(every("report", `${Math.round(10 * settings.scale)}s`, reports, null)),
});

export class EddyQueue extends jobs.QueueObject {}
export default workerOf(jobs);
