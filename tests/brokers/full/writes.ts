/**
 * Each write that a worker needs to finish a job.
 *
 * - `handle` or `workflow` is the code of a job that needs the write. `next` is another queue.
 * - `options` are the handler's, and `enqueue` returns those of the nth job.
 * - `before` is what an earlier worker has done with the jobs. `ends` is `"failed"` for dead letters.
 * - `calls` is how often a job calls `effect`, if not once. With `follows`, it adds one job to `next`.
 */
import { PermanentError } from "../../../src/mod.ts";

export const TEXT = "x".repeat(3_000);

export const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

const succeed = (_, { effect }) => effect();
const failOnce = (job, { effect }) => {
  effect();
  if (job.attempt === 1) throw new Error("The service is down");
};
const fail = (_, { effect }) => {
  effect();
  throw new PermanentError("No such customer");
};
const followUp =
  (options) =>
  async (job, { effect, next }) => {
    effect();
    await job.enqueue(next, job.body, options);
  };
const oneKey = () => ({ key: "customer" });

export const WRITES = {
  ack: { handle: succeed },
  "ack with an id": { handle: succeed, enqueue: (n) => ({ id: `job-${n}` }) },
  "ack with a key": { handle: succeed, enqueue: oneKey, options: { limits: { perKey: { ordered: true } } } },
  retry: { handle: failOnce, calls: 2 },
  "retry with a key": { handle: failOnce, calls: 2, enqueue: oneKey },
  "dead letter": { handle: fail, ends: "failed" },
  "dead letter under limits": {
    handle: fail,
    ends: "failed",
    enqueue: oneKey,
    options: { limits: { running: 2, perKey: { running: 1 } } },
  },
  release: { handle: succeed, before: "stops" },
  "expired lease": { handle: succeed, before: "dies" },
  "due job": { handle: succeed, enqueue: (n) => (n % 3 === 0 ? { delay: 300 } : {}) },
  "follow-up": { handle: followUp(), follows: true },
  "delayed follow-up": { handle: followUp({ delay: 100 }), follows: true },
  "follow-up with a key": { handle: followUp({ key: "customer" }), follows: true },
  result: { handle: (_, { effect }) => effect() ?? TEXT, options: { keepDone: { for: "1h" } } },
  "saved step": {
    calls: 2,
    async workflow(run, { effect }) {
      await run.step("one", () => effect() ?? TEXT);
      await run.step("two", () => effect() ?? TEXT);
    },
  },
  "saved follow-up": {
    follows: true,
    async workflow(run, { effect, next }) {
      await run.step("one", effect);
      await run.enqueue(next, run.body, { delay: 100 });
      await run.step("two", () => sleep(300));
    },
  },
  sleep: {
    async workflow(run, { effect }) {
      await run.step("one", () => effect() ?? TEXT);
      await run.sleep("rest", 1_500);
    },
  },
};
