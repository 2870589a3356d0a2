/** Crosses one of a worker's writes with one way for a broker to be full. */
import { expect } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { eventually } from "../../support/eventually.ts";
import { TEXT, WRITES } from "./writes.ts";

const NUMBERS = Array.from({ length: 9 }, (_, n) => n);
/** These jobs need the write. The others are healthy. */
const WRITING = NUMBERS.filter((n) => n % 3 === 0);
const HEALTHY = NUMBERS.filter((n) => n % 3 > 0);
const LEASE_MS = 4_000;

/** Returns the diagnoses that the dashboard shows. */
export async function diagnosesOf(app) {
  const response = await app.dashboard({ authorize: () => true })(new Request("http://localhost/v1/queues"));
  return (await response.json()).queues.flatMap(({ diagnosis }) => diagnosis ?? []);
}

/** Has another worker take the first job. Returns what that worker does once the broker is full. */
async function earlierWorker(broker, name, how) {
  const handle = broker.queue(name, { leaseMs: LEASE_MS, requestTimeoutMs: 10_000, dedupeWindowMs: 600_000 });
  await handle.open();
  const { deliveries } = await handle.claim({ leaseId: "earlier", max: 1, waitMs: 0 });
  expect(deliveries).toHaveLength(1);
  return async () => {
    if (how === "stops") await handle.settle([{ delivery: deliveries[0], verdict: { kind: "release" } }]);
  };
}

/**
 * Enqueues jobs, fills the broker, starts a worker, and makes room once all jobs have ended or the dashboard
 * names the cause. Then all have to end. With `FULL_TABLE=1`, prints the outcome.
 *
 * @param way has these members:
 *   - `label` for the table, and the `name` of a new queue. Follow-ups go to `NAME-next`.
 *   - `connect()`, which returns a broker, `fill()` and `makeRoom()`.
 *   - `cause`, a pattern for the diagnosis and the log.
 *   - `mayStall`: true if the healthy jobs may wait too.
 * @returns `"all end"`, `"healthy jobs run"` or `"named"`.
 */
export async function checkCell(writeName, way) {
  const write = WRITES[writeName];
  const [effects, followed, log] = [[], [], []];
  const next = queue(`${way.name}-next`).handle(({ body }) => void followed.push(body.n));
  const run = async (job) => {
    const effect = () => void effects.push(job.body.n);
    if (!write.workflow) await Bun.sleep(3 * job.body.n);
    if (WRITING.includes(job.body.n)) return (write.handle ?? write.workflow)(job, { effect, next });
    return write.workflow ? job.step("only", effect) : effect();
  };
  const options = { concurrency: 2, lease: LEASE_MS, ...write.options };
  const work = write.workflow
    ? queue(way.name).workflow(run, options)
    : queue(way.name).handle(run, { ...options, backoff: { base: 300, max: 300 } });
  const app = createJobs({
    broker: () => way.connect(),
    queues: [work, next],
    grace: 0,
    log: (...line) => void log.push(Bun.inspect(line)),
  });
  const hasRunHealthy = () => HEALTHY.every((n) => effects.includes(n));
  // Only the earlier worker learns that its release was refused.
  const isLogged = () => write.before === "stops" || way.cause.test(log.join());
  const look = async () => {
    await Bun.sleep(300);
    const counts = [await app.counts(work), await app.counts(next)];
    const left = counts.reduce((sum, { ready, delayed, running }) => sum + ready + delayed + running, 0);
    const hasRun = new Set(effects).size === NUMBERS.length && (!write.follows || followed.length >= 3);
    const full = (await diagnosesOf(app)).find(({ cause }) => cause === "full");
    return { hasEnded: hasRun && left === 0, full: full?.message, counts, effects };
  };
  try {
    await app.drain();
    for (const n of NUMBERS) await app.enqueue(work, { n, text: TEXT }, write.enqueue?.(n));
    const goOn = write.before && (await earlierWorker(way.connect(), way.name, write.before));
    await way.fill();
    await goOn?.().catch((error) => expect(error.message).toMatch(way.cause));
    await app.start();
    const { hasEnded, full } = await eventually(
      look,
      (seen) => seen.hasEnded || (seen.full && isLogged() && (way.mayStall || hasRunHealthy())),
    );
    if (!hasEnded) expect(full).toMatch(way.cause);
    const outcome = hasEnded ? "all end" : hasRunHealthy() ? "healthy jobs run" : "named";

    await way.makeRoom();
    const { counts } = await eventually(look, (seen) => seen.hasEnded && seen.full === undefined);
    expect(counts.map(({ failed }) => failed)).toEqual([write.ends === "failed" ? WRITING.length : 0, 0]);
    expect([...new Set(followed)].sort()).toEqual(write.follows ? WRITING : []);
    const expected = [...HEALTHY, ...WRITING.flatMap((n) => Array(write.calls ?? 1).fill(n))];
    if (!way.mayStall) expect(effects.toSorted()).toEqual(expected.sort());
    if (process.env.FULL_TABLE) console.log(`| ${way.label} | ${writeName} | ${outcome} |`);
    return outcome;
  } finally {
    await app.close();
  }
}
