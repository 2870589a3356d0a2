import { createJobs, queue } from "eddy/app";

export const greetings = queue<{ name: string }>("greetings").handle(
  (job) => {
    job.log.info(`Hello, ${job.body.name}!`);
  },
  { maxAttempts: 40 }, // Retries for over an hour.
);

export const jobs = createJobs({ queues: [greetings] });
const dashboard = jobs.dashboard(); // It asks for EDDY_TOKEN.

export default {
  async fetch(request: Request): Promise<Response> {
    const { pathname } = new URL(request.url);
    if (request.method !== "POST" || pathname !== "/greetings") return dashboard(request);
    return Response.json(await jobs.enqueue(greetings, { name: await request.text() }), { status: 202 });
  },
};
