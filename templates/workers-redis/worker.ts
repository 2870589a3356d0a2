import { createJobs, queue } from "eddy/app";

export const greetings = queue<{ name: string }>("greetings").handle((job) => {
  job.log.info(`Hello, ${job.body.name}!`);
});

// EDDY_BROKER chooses the broker.
export const jobs = createJobs({ queues: [greetings], plan: "free" });
