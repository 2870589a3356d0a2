import { createJobs, queue } from "eddy/app";
import { Hono } from "hono";
import { bodyLimit } from "hono/body-limit";
import * as v from "valibot";

const Email = v.object({ to: v.pipe(v.string(), v.email()), subject: v.string() });

const emails = queue("emails", { body: Email }).handle(
  (job) => job.log.info("E-mail sent"), // Send job.body here. If this throws, the job is retried.
  { concurrency: 4 },
);

export const jobs = createJobs({ queues: [emails] }); // EDDY_BROKER chooses the broker.
const dashboard = jobs.dashboard(); // It asks for EDDY_TOKEN.

const app = new Hono();
app.post("/emails", bodyLimit({ maxSize: 100_000 }), async (c) => {
  const email = v.safeParse(Email, await c.req.json().catch(() => null));
  if (!email.success) return c.json({ error: v.summarize(email.issues) }, 400);
  return c.json(await jobs.enqueue(emails, email.output), 202);
});
app.all("*", (c) => dashboard(c.req.raw));

export class EddyQueue extends jobs.QueueObject {} // On Workers, it runs the jobs.
export default { fetch: app.fetch, scheduled: jobs.scheduled };
