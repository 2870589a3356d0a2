/** Backlogs whose jobs all need room before they free any. Also runs in workerd. */
import { queue } from "../../../src/mod.ts";

export const INPUTS = {
  "jobs that each fail once": { maxBytes: 1_000_000, size: 10_000, fails: true },
  "small jobs that each fail once": { maxBytes: 100_000, size: 470, fails: true },
  "tiny jobs, whose retries outgrow the headroom,": { maxBytes: 10_000, size: 0, fails: true },
  "due jobs": { maxBytes: 100_000, size: 2_000, options: { delay: 1 } },
};

/** Returns a handler that adds the number of each finished job to `done`. */
export function backlog(name, done) {
  return queue(name).handle(
    ({ body, attempt }) => {
      if (body.fails && attempt === 1) throw new Error("The service is down");
      done.push(body.n);
    },
    { concurrency: 8, lease: "20s", backoff: { base: 1_000, max: 1_000 } },
  );
}

/** Enqueues until a job is refused. Returns the numbers of the others. */
export async function fill(app, name, { size, fails, options }) {
  for (const accepted = []; ; accepted.push(accepted.length)) {
    try {
      await app.enqueue(queue(name), { n: accepted.length, fails, text: "x".repeat(size) }, options);
    } catch (error) {
      if (!error.message.includes("is full") || accepted.length === 0) throw error;
      return accepted;
    }
  }
}
