import { createJobs, queue } from "eddy/app";

export const greetings = queue<{ name: string }>("greetings").handle(
  (job) => {
    job.log.info(`Hello, ${job.body.name}!`);
  },
  { maxAttempts: 40 }, // Retries for over an hour.
);

export const jobs = createJobs({ queues: [greetings] });
