/** A producer, a worker or a series of drains, in any version. It prints its events until it is killed. */
import { writeSync } from "node:fs";

export interface Part {
  readonly root: string;
  readonly role: "producer" | "worker" | "drains";
  readonly queues: readonly string[];
}

export interface Body {
  readonly name: string;
  readonly notBefore: number;
  readonly isRetried?: boolean;
}

export interface JobEvent extends Body {
  readonly kind: "accepted" | "retried" | "done";
  readonly at: number;
  /** The earliest time of the next attempt. */
  readonly nextAt?: number;
}

const LEASE_MS = 6_000;
const RETRY_MS = 600;

const { root, role, queues: names, broker }: Part & { broker: string } = JSON.parse(process.argv[2]!);
const { createJobs, queue }: typeof import("../../runtimes/app/mod.ts") = await import(
  `${root}/runtimes/app/mod.ts`
);
const print = (event: Omit<JobEvent, "at">) =>
  void writeSync(1, `${JSON.stringify({ ...event, at: Date.now() })}\n`);
process.stdin.on("end", () => process.exit()).resume();

const handlers = () =>
  names.map((name) =>
    queue<Body>(name).handle(
      (job) => {
        if (!job.body.isRetried || job.attempt > 1) return print({ ...job.body, kind: "done" });
        // If a kill loses the retry, the job returns with the end of its lease.
        const nextAt = Math.min(Date.now() + RETRY_MS, job.body.notBefore + LEASE_MS);
        print({ ...job.body, kind: "retried", nextAt });
        job.retry({ delay: RETRY_MS });
      },
      { lease: LEASE_MS, maxAttempts: 100, concurrency: 4 },
    ),
  );
const open = () => createJobs({ broker, queues: handlers(), log: () => {} });

/** The short lease gives a request little time. On a busy machine, that can end a drain or a start. */
function reportTimeout(error: Error) {
  if (!/did not (answer|respond)/.test(error.message)) throw error;
  console.error(`${role}: ${error.message}`);
}

let isStarted = false;
while (role === "worker" && !isStarted)
  await open()
    .start()
    .then(() => {
      isStarted = true;
    }, reportTimeout);
while (role === "drains") {
  const jobs = open();
  await jobs.drain({ budget: { maxJobs: 30, maxWait: 0 } }).catch(reportTimeout);
  await jobs.close();
  await Bun.sleep(50);
}
while (role === "producer") {
  const jobs = createJobs({ broker });
  for (const isRetried of [true, false])
    for (const delay of [1 + Math.floor(Math.random() * 1_500), 0])
      for (const target of names.map((name) => queue<Body>(name))) {
        const body = {
          name: `${target.name} ${crypto.randomUUID()}`,
          notBefore: Date.now() + delay,
          isRetried,
        };
        const priority = (["high", "normal", "low"] as const)[Math.floor(Math.random() * 3)]!;
        const id = Math.random() < 0.5 ? { id: `own:${crypto.randomUUID()}` } : {};
        await jobs.enqueue(target, body, { delay, priority, ...id });
        print({ ...body, kind: "accepted" });
        await Bun.sleep(15);
      }
  await jobs.close();
}
