/** The app of `ordinary_app.test.ts`. It names no runtime and no broker. Each effect is a call to a service. */
import { createJobs, every, queue, schedules } from "eddy/app";
import { Hono } from "hono";

const LEASE_MS = 10_000;

const webhooks = queue<number>("webhooks").handle(
  ({ context, key, body }) => context.call(`webhook-${key}/${body}`),
  { concurrency: 4, limits: { perKey: { running: 2 } } },
);

const reminders = queue<string>("reminders").handle(({ context, body }) => context.call(`reminder/${body}`));

const welcomes = queue<string>("welcomes").workflow(async (run) => {
  await run.step("greet", ({ context }) => context.call(`mail/hello-${run.body}`));
  await run.sleep("settle in", "1s");
  await run.step("tips", ({ context }) => context.call(`mail/tips-${run.body}`));
});

// In these two queues, the second slot would take an overlapping job, or one whose lease has expired.
const reports = queue("reports").handle(({ context, id }) => context.call(`report/${id}`), {
  concurrency: 2,
});

const archives = queue("archives").handle(
  async ({ context }) => {
    await context.call("archive/begin");
    await new Promise((resolve) => setTimeout(resolve, LEASE_MS + 1_000));
    await context.call("archive/end");
  },
  { lease: LEASE_MS, concurrency: 2 },
);

const queues = [webhooks, reminders, welcomes, reports, archives];

export const jobs = createJobs({
  queues,
  schedules: schedules(every("report", "2s", reports, null, { overlap: "skip" })),
  context: ({ env }) => ({
    call: async (path: string) => (await fetch(`${env.SERVICE_URL}/${path}`, { method: "POST" })).text(),
  }),
});

const app = new Hono();
app.post("/webhooks/:customer", async (c) => {
  const key = c.req.param("customer");
  const events = await c.req.json<number[]>();
  return c.json(
    await jobs.enqueueMany(
      webhooks,
      events.map((body) => ({ body, key })),
    ),
  );
});
app.post("/users/:id", async (c) => c.json(await jobs.enqueue(welcomes, c.req.param("id"))));
app.post("/reminders/:id", async (c) => {
  const { text, delay } = await c.req.json();
  return c.json(await jobs.enqueue(reminders, text, { id: c.req.param("id"), delay }));
});
app.delete("/reminders/:id", async (c) => c.json(await jobs.cancel(reminders, c.req.param("id"))));
app.post("/archives", async (c) => c.json(await jobs.enqueue(archives, null)));
app.post("/reports/pause", async (c) => c.json(await jobs.schedules.pause(reports, "report")));
app.get("/counts", async (c) => c.json(await Promise.all(queues.map((one) => jobs.counts(one)))));

export class EddyQueue extends jobs.QueueObject {}
export default { fetch: app.fetch, scheduled: jobs.scheduled };
