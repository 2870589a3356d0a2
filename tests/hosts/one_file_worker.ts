/** The app of `one_file.test.ts`. It names no runtime and no broker, and prints its events as JSON lines. */
import { createJobs, every, queue, schedules } from "eddy/app";
import { Hono } from "hono";
import * as v from "valibot";

const LEASE_MS = 10_000;
const Count = v.object({ n: v.number() });
const Chore = v.object({ kind: v.picklist(["flaky", "long", "tick"]) });

const burst = queue("burst", { body: Count }).handle(() => {});

const chores = queue("chores", { body: Chore }).handle(
  async ({ body, attempt }) => {
    if (body.kind === "flaky" && attempt === 1) throw new Error("The first attempt fails");
    if (body.kind === "long") await new Promise((resolve) => setTimeout(resolve, LEASE_MS + 1_000));
  },
  // The second slot would take the long job again if its lease expired.
  { lease: LEASE_MS, concurrency: 2, backoff: { base: "100ms" } },
);

export const jobs = createJobs({
  queues: [burst, chores],
  schedules: schedules(every("tick", "10s", chores, { kind: "tick" })),
  on: (event) => console.log(`event ${JSON.stringify(event)}`),
});

const app = new Hono();
app.post("/burst", async (c) => {
  const burstJobs = v.safeParse(v.array(v.object({ body: Count })), await c.req.json());
  if (!burstJobs.success) return c.body(null, 400);
  await jobs.enqueueMany(burst, burstJobs.output);
  return c.body(null, 202);
});
app.post("/chores", async (c) => {
  const chore = v.parse(Chore, await c.req.json());
  await jobs.enqueue(chores, chore, { id: chore.kind });
  return c.body(null, 202);
});

export class EddyQueue extends jobs.QueueObject {}
export default { fetch: app.fetch, scheduled: jobs.scheduled };
