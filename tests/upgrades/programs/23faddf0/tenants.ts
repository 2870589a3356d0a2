/** An app with limits for single tenants and a batch handler, and its tests with a fake job. */
import {
  type BatchHandler,
  createJobs,
  type FailedJob,
  type Job,
  type KeyLimitOptions,
  type LimitedKey,
  queue,
} from "../../../../runtimes/app/mod.ts";

const sendAll: BatchHandler<string> = (batch) => batch.map((job) => job.retry());
const mails = queue<string>("shop.mails").handleBatch(sendAll, { maxAttempts: 1 });
const texts = queue<string>("shop:texts").handleBatch((batch: readonly Job<string>[]) => batch.length);
const alerts = queue<FailedJob>("alerts").handle(({ body }) => body.body);
const trials = queue("trials").workflow(async (run) => [
  run.now(),
  await run.step("read", ({ context }) => context !== undefined),
]);

export const jobs = createJobs({ queues: [mails, texts, alerts, trials], onFailure: alerts });

export async function administer(key: string): Promise<unknown> {
  const limit: KeyLimitOptions = { running: 2, rate: { jobs: 5, per: "1m" } };
  await jobs.limitKey(mails, key, limit);
  const limited: readonly LimitedKey[] = await jobs.limitedKeys(mails);
  const { isIncomplete } = await jobs.bulk("cancel", { key });
  await jobs.bulk("delete", { key });
  const { stopped } = await jobs.drain({ budget: { maxTime: "20s", maxWait: "1s", maxJobs: 50 } });
  return [limited, isIncomplete, stopped];
}

function unused(): never {
  throw new Error("The test does not expect this call");
}

// A new required member would break this fake, or the calls that take it.
const fake: Job<string> = {
  id: "1",
  queue: "shop.mails",
  leaseId: "1",
  body: "",
  text: '""',
  bytes: new Uint8Array(),
  attempt: 1,
  maxAttempts: 1,
  suspect: false,
  enqueuedAt: 0,
  headers: {},
  priority: "normal",
  key: undefined,
  signal: new AbortController().signal,
  deadline: Infinity,
  log: console,
  fetch: unused,
  retry() {},
  deadLetter: unused,
  pauseQueue: unused,
  pauseKey: unused,
  step: unused,
  sleep: unused,
  waitFor: unused,
  invoke: unused,
  progress: unused,
  write: unused,
  note: unused,
  enqueue: unused,
  enqueueMany: unused,
};

sendAll([fake]);
if (texts.callback.kind === "batch") texts.callback.handler([fake]);
