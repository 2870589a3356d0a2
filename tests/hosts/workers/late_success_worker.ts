/** A child in an object that blocks the event loop beyond its lease, and the run that waits for it. */

import { createJobs, createQueueObject, queue } from "../../../runtimes/app/workers_mod.ts";

const ran: string[] = [];
const errors: string[] = [];

const notes = queue<string>("notes").handle(({ body }) => void ran.push(body));
const heavy = queue<string>("heavy").handle(
  async (job) => {
    ran.push("heavy");
    await job.enqueue(notes, "follow-up");
    for (const endsAt = Date.now() + 4_500; Date.now() < endsAt;);
    return `${job.body} done`;
  },
  { lease: "3s", maxAttempts: 1, concurrency: 2 },
);
const parent = queue<string>("parent").workflow((run) => run.invoke("child", heavy, run.body));

const jobs = createJobs({
  queues: [notes, heavy, parent],
  plan: "free",
  onError: (error, { kind }) => kind === "job" && errors.push(String(error)),
});

export class EddyQueue extends createQueueObject(jobs) {}

export default {
  async fetch(request: Request) {
    const { pathname } = new URL(request.url);
    if (pathname === "/enqueue") await jobs.enqueue(parent, "work", { id: "a" });
    if (pathname === "/restart") await jobs.restart(parent, "a");
    const job = await jobs.find(parent, "a");
    return Response.json({ ran, errors, state: job?.state, result: job?.result });
  },
};
