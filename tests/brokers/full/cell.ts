/** Crosses one of a job's writes with one way for a broker to be full, and one way to run jobs. */
import { expect } from "bun:test";
import { createJobs } from "../../../runtimes/app/mod.ts";
import { eventually } from "../../support/eventually.ts";
import { cellApp, LEASE_MS, NUMBERS, nothingSeen, WRITING } from "./cell_app.ts";
import { FULL_MS, RUNNERS } from "./runners.ts";
import { TEXT, WRITES } from "./writes.ts";

const HEALTHY = NUMBERS.filter((n) => !WRITING.includes(n));

/** Returns the diagnoses that the dashboard shows. */
export async function diagnosesOf(app) {
  const response = await app.dashboard({ authorize: () => true })(new Request("http://localhost/v1/queues"));
  if (!response.ok) throw new Error(await response.text());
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
 * Enqueues jobs, fills the broker and starts the runner. Makes room once all jobs have ended or the cause is
 * named. Then all have to end. With `FULL_TABLE=1`, prints the outcome.
 *
 * @param way has these members:
 *   - `label` for the table, and the `name` of a new queue. Follow-ups go to `NAME-next`.
 *   - `connect()`, which returns a broker, `fill()` and `makeRoom()`. In workerd, the Worker's `bindings`.
 *   - `cause`, a pattern for the diagnosis and the log.
 *   - `mayStall`: true if the healthy jobs may wait too.
 *   - `maxRepeats`: how often drains may repeat a job, if more than once.
 * @returns `"all end"`, `"healthy jobs run"` or `"named"`.
 */
export async function checkCell(runnerName, writeName, way) {
  const write = WRITES[writeName];
  const isWorker = runnerName === "worker";
  const cell = { write: writeName, name: way.name };
  const options = cellApp(cell, nothingSeen());
  const [work, next] = options.queues;
  // This app only enqueues and looks. Its requests may be slow while many cells run.
  const app = createJobs({ broker: () => way.connect(), ...options, requestTimeout: "20s" });
  await using _ = { [Symbol.asyncDispose]: () => app.close() };
  await app.drain();
  for (const n of NUMBERS) await app.enqueue(work, { n, text: TEXT }, write.enqueue?.(n));
  const goOn = write.before && (await earlierWorker(way.connect(), way.name, write.before));
  await way.fill();
  await goOn?.().catch((error) => expect(error.message).toMatch(way.cause));
  await using runner = await RUNNERS[runnerName](cell, way);

  const look = async () => {
    await Bun.sleep(isWorker ? 300 : 1_000);
    const counts = [await app.counts(work), await app.counts(next)];
    const left = counts.reduce((sum, { ready, delayed, running }) => sum + ready + delayed + running, 0);
    const { effects, followed, log } = await runner.seen();
    const hasRun = new Set(effects).size === NUMBERS.length && (!write.follows || followed.length >= 3);
    return {
      hasEnded: hasRun && left === 0,
      hasRunHealthy: HEALTHY.every((n) => effects.includes(n)),
      // Only the earlier worker learns that its release was refused.
      isLogged: write.before === "stops" || way.cause.test(log.join()),
      // On SQLite, only the connection that was refused may know.
      full: (await diagnosesOf(runner.app ?? app)).find(({ cause }) => cause === "full")?.message,
      counts,
      effects,
      followed,
    };
  };
  const fullUntil = performance.now() + FULL_MS[runnerName];
  while (performance.now() < fullUntil && !(await look()).hasEnded);
  const isNamed = ({ full, isLogged, hasRunHealthy }) => full && isLogged && (way.mayStall || hasRunHealthy);
  const before = await eventually(look, (seen) => seen.hasEnded || isNamed(seen));
  if (!before.hasEnded) expect(before.full).toMatch(way.cause);
  const outcome = before.hasEnded ? "all end" : before.hasRunHealthy ? "healthy jobs run" : "named";

  await way.makeRoom();
  const { counts, effects, followed } = await eventually(
    look,
    (seen) => seen.hasEnded && seen.full === undefined,
  );
  const callsOf = (n) => (WRITING.includes(n) ? (write.calls ?? 1) : 1);
  const repeats = NUMBERS.map((n) => effects.filter((one) => one === n).length - callsOf(n));
  if (process.env.FULL_TABLE)
    console.log(`| ${runnerName} | ${way.label} | ${writeName} | ${outcome} | ${repeats.join("")} |`);
  expect(counts.map(({ failed }) => failed)).toEqual([write.ends === "failed" ? WRITING.length : 0, 0]);
  expect([...new Set(followed)].sort()).toEqual(write.follows ? WRITING : []);
  // A drain that ends takes its refused verdicts with it.
  if (!isWorker) expect(Math.max(...repeats)).toBeLessThanOrEqual(way.maxRepeats ?? 1);
  else if (!way.mayStall) expect(repeats).toEqual(NUMBERS.map(() => 0));
  return outcome;
}
