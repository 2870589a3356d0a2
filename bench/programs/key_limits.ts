/**
 * Measures how much of their limits keys can use, with uneven jobs and a distant broker.
 *
 * `bun bench/programs/key_limits.ts [Redis NATS] [worker paid] [share running highest perSecond] [--away 50]
 * [--commit EARLIER]`. `paid` is the object of `EDDY_DRAINS`.
 *
 * @module
 */
import { parseArgs } from "node:util";
import { uneven } from "../../tests/hosts/busy/call_figures.ts";
import { BROKERS, deploy, type Setup } from "../../tests/hosts/busy/deploy.ts";
import { choose } from "../support/choices.ts";
import { unpackForWorkers } from "../support/earlier.ts";
import { printColumns } from "../support/table.ts";

interface Backlog {
  readonly keys: number;
  readonly jobsPerKey: number;
  /** The jobs' average time, which is exponentially distributed. */
  readonly ms: number;
  readonly seconds: number;
}

const WARM_UP_MS = 3_000;

interface Starts {
  /** The starts a second of each key. */
  readonly rates: number[];
  /** The most starts of all keys within one second, also while warming up. */
  readonly peak: number;
}

async function measure(setup: Setup, perKey: object, backlog: Backlog): Promise<Starts> {
  const { keys, jobsPerKey, ms, seconds } = backlog;
  const queues = { work: { handler: "printed", concurrency: 40, limits: { perKey } } };
  await using app = await deploy("queues_worker.ts", setup, { queues });
  const ran = (): { key: string; startedAt: number }[] =>
    (app.output().match(/(?<=RAN )\{.*\}/g) ?? []).map((line) => JSON.parse(line));
  const jobs = Array.from({ length: keys * jobsPerKey }, (_, n) => ({
    body: { sleepMs: -ms * Math.log(uneven(n, 1, 0)) },
    key: String(n % keys),
  }));
  await app.cron();
  await app.call("pauseQueue", "work");
  while (jobs.length > 0) await app.call("enqueueMany", "work", jobs.splice(0, 200));
  await app.call("resumeQueue", "work");
  while (ran().length === 0) await Bun.sleep(100);
  const from = Date.now() + WARM_UP_MS;
  await Bun.sleep(WARM_UP_MS + 1_000 * seconds + 6 * ms);
  for (const failure of new Set(await app.failures())) console.error(failure);
  const counted = ran().filter(({ startedAt }) => startedAt >= from && startedAt < from + 1_000 * seconds);
  const times = ran().map(({ startedAt }) => startedAt);
  return {
    rates: Array.from(
      { length: keys },
      (_, n) => counted.filter(({ key }) => key === `${n}`).length / seconds,
    ),
    peak: Math.max(...times.map((first) => times.filter((at) => at >= first && at < first + 1_000).length)),
  };
}

const sum = ({ rates }: Starts): number => rates.reduce((all, one) => all + one);

const CASES = {
  async share(setup: Setup) {
    const backlog = { keys: 20, jobsPerKey: 45, ms: 300, seconds: 30 };
    const { rates } = await measure(setup, { rate: { jobs: 60, per: "1m" } }, backlog);
    return {
      "20 keys at 60 a minute: slowest key, % of its rate": 100 * Math.min(...rates),
      "20 keys at 60 a minute: fastest key, % of its rate": 100 * Math.max(...rates),
    };
  },
  async running(setup: Setup) {
    const backlog = { keys: 3, jobsPerKey: 200, ms: 300, seconds: 25 };
    const one = sum(await measure(setup, { running: 1 }, backlog));
    const two = sum(await measure(setup, { running: 2 }, backlog));
    return {
      "three keys, running 1: jobs/s": one,
      "three keys, running 2: jobs/s": two,
      "three keys: ratio": two / one,
    };
  },
  async highest(setup: Setup) {
    const backlog = { keys: 1, jobsPerKey: 1_000, ms: 100, seconds: 10 };
    const starts = await measure(setup, { rate: { jobs: 3_000, per: "1m" } }, backlog);
    return { "one key at 3,000 a minute: jobs/s": sum(starts) };
  },
  async perSecond(setup: Setup) {
    const figures: Record<string, number> = {};
    for (const jobs of [6, 10, 50]) {
      const backlog = { keys: 1, jobsPerKey: 20 * jobs, ms: 100, seconds: 10 };
      const starts = await measure(setup, { rate: { jobs, per: "1s" } }, backlog);
      figures[`one key at ${jobs} a second: jobs/s`] = sum(starts);
      figures[`one key at ${jobs} a second: most in a second`] = starts.peak;
    }
    return figures;
  },
};

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: { away: { type: "string", default: "50" }, commit: { type: "string" } },
});
const names = Object.keys(CASES) as (keyof typeof CASES)[];
const [brokers, runners, cases] = choose(positionals, BROKERS, ["worker", "paid"] as const, names);
using earlier = flags.commit ? unpackForWorkers(flags.commit) : undefined;
const options = { roundTripMs: Number(flags.away), root: earlier?.root };
const measuring = brokers.flatMap((broker) =>
  runners.map(async (runner): Promise<[string, Record<string, number>]> => {
    const column: Record<string, number> = {};
    for (const name of cases) Object.assign(column, await CASES[name]({ broker, runner, ...options }));
    return [`${broker} ${runner}`, column];
  }),
);
printColumns(await Promise.all(measuring));
