/** A worker of `fleet.test.ts`. It appends its notes to a file. */
import { appendFileSync } from "node:fs";
import { insist } from "./apps.ts";
import { LIMITS, notedAttempt, notingLeases } from "./judge.ts";

const { root, file, broker, lease, isDrain } = JSON.parse(process.argv[2] as string);
const { NatsBroker } = await import(`${root}/adapters/nats/mod.ts`);
const { createJobs, queue } = await import(`${root}/runtimes/app/mod.ts`);
const note = (queue: string, note: object) =>
  appendFileSync(file, `\n${JSON.stringify({ queue, root, pid: process.pid, ...note })}`);
const options = { concurrency: 10, lease, maxAttempts: 100 };

const handlers = Object.entries(LIMITS).map(([name, limits]) =>
  queue<number>(name).handle(
    async (job) => {
      using _ = notedAttempt(job, (one) => note(name, one));
      const { body: number, attempt } = job;
      // Some jobs of one key are slow. They press on the limits, and need a short lease renewed.
      const isSlow = number % 100 < (name === "ordered" ? 4 : 16) && number % 4 === 0 && attempt === 1;
      await Bun.sleep(isSlow ? 2_200 : (number % 7) ** 2);
      if (number % 5 === 1 && attempt === 1) job.retry({ delay: (number % 2) * 30 });
      else note(name, { kind: "effect", number });
    },
    { ...options, limits },
  ),
);

/** The lease under which this process has got each run last. */
const leases = new Map<string, string>();
const runs = queue<number>("runs").workflow(
  async (run) => {
    const { body, key, id } = run;
    const leaseId = leases.get(id) as string;
    const work = async () => {
      using _ = notedAttempt({ leaseId, key, body }, (one) => note("runs", one));
      await Bun.sleep(body % 7);
    };
    await run.step("first", work);
    await run.sleep("pause", 10);
    await run.step("second", () => work().then(() => note("runs", { kind: "effect", number: body })));
  },
  { ...options, limits: LIMITS.ordered },
);

const connection = notingLeases(new NatsBroker({ ...broker, onWarning() {} }), (name, one, ids) => {
  if (name === "runs") for (const id of ids) leases.set(id, one.lease);
  note(name, one);
});
const app = createJobs({ broker: () => connection, queues: [...handlers, runs], grace: 0, log() {} });
// The input ends with the test's process.
void Bun.stdin.text().then(() => process.exit());
if (!isDrain) await insist(() => app.start());
note("", { kind: "up" });
while (isDrain) {
  await insist(() => app.drain({ budget: { maxJobs: 30, maxWait: 0 } }));
  await Bun.sleep(50);
}
