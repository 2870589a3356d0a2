/** A worker of `timed_chaos.test.ts`. It appends its notes to a file. */
import { appendFileSync } from "node:fs";
import { NatsBroker } from "../../../../adapters/nats/mod.ts";
import { queue } from "../../../../runtimes/app/mod.ts";
import { appOn, insist } from "./apps.ts";
import { timingClaims } from "./rate_judge.ts";

const { file, broker, queues, isDrain } = JSON.parse(process.argv[2] as string);
const note = (one: object) => appendFileSync(file, `\n${JSON.stringify({ ...one, at: Date.now() })}`);
const claimedAt = new Map<string, number>();

async function handle(job) {
  const { serial, takesMs = 20, retryMs, isDead } = job.body;
  note({
    kind: "start",
    serial,
    attempt: job.attempt,
    pid: process.pid,
    claimedAt: claimedAt.get(job.leaseId),
  });
  await Bun.sleep(job.attempt === 1 ? takesMs : 0);
  if (retryMs !== undefined && job.attempt === 1) return job.retry({ delay: retryMs });
  note({ kind: "end", serial });
  if (isDead) job.deadLetter("Planned failure");
}

const app = appOn(
  timingClaims(new NatsBroker({ ...broker, onWarning() {} }), ({ leaseId }, at) =>
    claimedAt.set(leaseId, at),
  ),
  ...Object.entries(queues).map(([name, { dedupeWindow, limits }]) =>
    queue(name, { dedupeWindow }).handle(handle, {
      limits,
      concurrency: 10,
      lease: 6_000,
      requestTimeoutMs: 1_500,
      maxAttempts: 100,
    }),
  ),
);
// The input ends with the test's process.
void Bun.stdin.text().then(() => process.exit());
if (!isDrain) await insist(() => app.start());
note({ kind: "up" });
while (isDrain) {
  await insist(() => app.drain({ budget: { maxJobs: 30, maxWait: 0 } }));
  await Bun.sleep(50);
}
