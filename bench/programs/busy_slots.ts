/**
 * Measures the share of slots that a backlog keeps busy, with and without keys and limits. Beside a backlog with
 * keys, it also measures how long another key's job takes from its enqueue to its start.
 *
 * `bun bench/programs/busy_slots.ts [Redis NATS] [worker drain cron paid free] [--cases PATTERN] [--away 50]
 * [--seconds 6] [--jobs N] [--objects N] [--commit EARLIER]`. `drain` runs on Bun, and `cron` on Workers. `paid`
 * and `free` are the object of `EDDY_DRAINS`. The default is `worker paid`.
 *
 * @module
 */
import { parseArgs } from "node:util";
import { uneven } from "../../tests/hosts/busy/call_figures.ts";
import { type App, BROKERS, deploy, RUNNERS, type Setup } from "../../tests/hosts/busy/deploy.ts";
import { choose } from "../support/choices.ts";
import { unpackForWorkers } from "../support/earlier.ts";
import { printColumns } from "../support/table.ts";

interface Backlog {
  readonly slots: number;
  /** The jobs' average time. If they are uneven, it is exponentially distributed. */
  readonly ms: number;
  readonly isUneven?: boolean;
  /** True if a job spends its time in a request, which takes a connection. Otherwise it sleeps. */
  readonly isCall?: boolean;
  /** Makes it a batch handler, whose calls each take the time of one job. */
  readonly batchSize?: number;
  /** The jobs are dealt out among so many keys. */
  readonly keys?: number;
  readonly limits?: object;
}

interface RanJob {
  readonly key?: string;
  readonly startedAt: number;
  readonly endedAt: number;
}

const UNEVEN = { slots: 8, ms: 100, isUneven: true };
const ORDERED = { perKey: { ordered: true } };
const CASES: Readonly<Record<string, Backlog>> = {
  "10 ms, 1 slot": { slots: 1, ms: 10 },
  "10 ms": { slots: 8, ms: 10 },
  "300 ms, 1 slot": { slots: 1, ms: 300 },
  uneven: UNEVEN,
  "uneven 20 ms, 16 slots": { ...UNEVEN, slots: 16, ms: 20 },
  "uneven, 16 slots": { ...UNEVEN, slots: 16 },
  "uneven 300 ms, 16 slots": { ...UNEVEN, slots: 16, ms: 300 },
  "uneven calls, 4 slots": { ...UNEVEN, slots: 4, isCall: true },
  "uneven, 50 slots": { ...UNEVEN, slots: 50 },
  "batches of 20": { slots: 8, ms: 100, batchSize: 20 },
  "uneven, one key": { ...UNEVEN, keys: 1 },
  "uneven, three keys": { ...UNEVEN, keys: 3 },
  "uneven, one key, perKey.running": { ...UNEVEN, keys: 1, limits: { perKey: { running: 8 } } },
  "uneven, 50 ordered keys": { ...UNEVEN, keys: 50, limits: ORDERED },
  "uneven, limits.running": { ...UNEVEN, limits: { running: 8 } },
  "20 ms, one ordered key, 1 slot": { slots: 1, ms: 20, keys: 1, limits: ORDERED },
  "10 ms, one key": { slots: 8, ms: 10, keys: 1 },
  "10 s, one key": { slots: 8, ms: 10_000, keys: 1 },
  "uneven 2 s, one key, 50 slots": { slots: 50, ms: 2_000, isUneven: true, keys: 1 },
};
/** The time from the first job until the measurement begins. */
const WARM_UP_MS = 2_000;

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    cases: { type: "string", default: "" },
    away: { type: "string", default: "50" },
    seconds: { type: "string", default: "6" },
    jobs: { type: "string" },
    objects: { type: "string" },
    commit: { type: "string" },
  },
});
const measuredMs = 1_000 * Number(flags.seconds);

function ranIn(app: App): RanJob[] {
  return (app.output().match(/(?<=RAN )\{.*\}/g) ?? []).map((line) => JSON.parse(line));
}

async function firstStart(app: App, key?: string): Promise<number> {
  for (;;) {
    const job = ranIn(app).find((one) => key === undefined || one.key === key);
    if (job !== undefined) return job.startedAt;
    await Bun.sleep(100);
  }
}

async function measure(setup: Setup, backlog: Backlog): Promise<Record<string, number>> {
  const { slots, ms, isUneven, isCall, batchSize, keys, limits } = backlog;
  const handler = batchSize ? { handler: "printedBatch", batchSize } : { handler: "printed" };
  const queues = { work: { ...handler, concurrency: slots, limits } };
  await using app = await deploy("queues_worker.ts", setup, { queues });
  const calls = 4 * slots + ((WARM_UP_MS + measuredMs + 4_000) * slots) / ms;
  const length = Number(flags.jobs ?? calls * (batchSize ?? 1));
  const jobs = Array.from({ length }, (_, n) => {
    const ownMs = isUneven ? -ms * Math.log(uneven(n, 1, 0)) : ms;
    return { body: isCall ? { name: n, ms: ownMs } : { sleepMs: ownMs }, key: keys && `k${n % keys}` };
  });
  await app.cron();
  await app.call("pauseQueue", "work");
  while (jobs.length > 0) await app.call("enqueueMany", "work", jobs.splice(0, 500));
  await app.call("resumeQueue", "work");
  void app.cron();
  const from = (await firstStart(app)) + WARM_UP_MS;
  const to = from + measuredMs;
  await Bun.sleep(to - Date.now());
  if (keys) await app.enqueue("work", 1, () => ({ sleepMs: ms }), "other");
  const wait = keys && { "another key's wait, s": ((await firstStart(app, "other")) - to) / 1_000 };
  await Bun.sleep(to + (isUneven ? 6 : 2) * ms - Date.now());
  for (const failure of new Set(await app.failures())) console.error(failure);
  const ran = ranIn(app).filter(({ startedAt, endedAt }) => endedAt >= from && startedAt < to);
  const busyMs = ran.reduce((sum, job) => sum + Math.min(to, job.endedAt) - Math.max(from, job.startedAt), 0);
  const started = ran.filter(({ startedAt }) => startedAt >= from).length;
  return {
    "busy slots, %": (100 * busyMs) / measuredMs / slots,
    ...(isCall && { "calls a second": (1_000 * started) / measuredMs }),
    ...wait,
  };
}

const ALL_RUNNERS = [...RUNNERS, "drain"] as const;
const namesRunner = ALL_RUNNERS.some((runner) => positionals.includes(runner));
const [brokers, runners] = choose(
  positionals,
  BROKERS,
  namesRunner ? ALL_RUNNERS : (["worker", "paid"] as const),
);
using earlier = flags.commit ? unpackForWorkers(flags.commit) : undefined;
const options = flags.objects ? { objects: { work: Number(flags.objects) } } : {};
const setups = brokers.flatMap((broker) =>
  runners.flatMap((runner) =>
    [undefined, ...(earlier ? [earlier.root] : [])].map((root) => ({ broker, runner, root })),
  ),
);
const measuring = setups.map(async (setup): Promise<[string, Record<string, number>]> => {
  const column: Record<string, number> = {};
  for (const [name, backlog] of Object.entries(CASES).filter(([name]) => name.match(flags.cases))) {
    const figures = await measure({ ...setup, options, roundTripMs: Number(flags.away) }, backlog);
    for (const [figure, value] of Object.entries(figures)) column[`${name}: ${figure}`] = value;
  }
  return [`${setup.broker} ${setup.runner} ${setup.root ? flags.commit : ""}`, column];
});
printColumns(await Promise.all(measuring));
