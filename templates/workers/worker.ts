import { createJobs, queue } from "eddy/workers";

export const greetings = queue<{ name: string }>("greetings").handle((job) => {
  job.log.info(`Hello, ${job.body.name}!`);
});

export const jobs = createJobs({ queues: [greetings], plan: "free" });
