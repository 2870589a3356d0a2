import { createJobs, queue } from "eddy/app";

export const greetings = queue<{ name: string }>("greetings").handle((job) => {
  job.log.info(`Hello, ${job.body.name}!`);
});

export const jobs = createJobs({ queues: [greetings] });
const dashboard = jobs.dashboard(); // It asks for EDDY_TOKEN.

export default {
  async fetch(request: Request): Promise<Response> {
    const { pathname } = new URL(request.url);
    if (request.method !== "POST" || pathname !== "/greetings") return dashboard(request);
    const bytes = Number(request.headers.get("content-length") ?? Infinity);
    if (bytes > 1_000) return new Response("Send at most 1,000 bytes, with Content-Length", { status: 413 });
    return Response.json(await jobs.enqueue(greetings, { name: await request.text() }), { status: 202 });
  },
};
