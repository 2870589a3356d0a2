/**
 * Compares backlogs in workerd with an earlier commit, whose broker is also 10 ms away. A ratio above 1 means that
 * this checkout is faster. In the first round, Eddy does not know the queue's jobs yet.
 *
 * `bun bench/programs/workers_release.ts [Redis NATS] [cron paid free] [stream late soon never quick empty]
 * [--rounds 3] [--commit EARLIER]`. `paid` and `free` have `EDDY_DRAINS`.
 *
 * @module
 */
import { parseArgs } from "node:util";
import { uneven } from "../../tests/hosts/busy/call_figures.ts";
import { type App, BROKERS, deploy, type Setup } from "../../tests/hosts/busy/deploy.ts";
import { until } from "../../tests/support/until.ts";
import { alternate } from "../support/alternate.ts";
import { choose } from "../support/choices.ts";
import { unpackForWorkers } from "../support/earlier.ts";
import { median } from "../support/figures.ts";
import { printColumns } from "../support/table.ts";

/** Release 0.7.0, which started jobs without regard to connections. */
const EARLIER = "99d39dbd";
const SLOTS = 20;

/** `ms` is the average time of a job. Jobs that usually wait can run beside the other version's. */
const BACKLOGS = {
  stream: { jobs: 80, ms: 2_000, waits: true, body: (name, ms) => ({ name, ms, streams: true }) },
  late: { jobs: 80, ms: 2_000, waits: true, body: (name, sleepMs) => ({ sleepMs, name, ms: 20 }) },
  soon: { jobs: 300, ms: 200, waits: false, body: (name, sleepMs) => ({ sleepMs, name, ms: 20 }) },
  never: { jobs: 80, ms: 2_000, waits: true, body: (_, sleepMs) => ({ sleepMs }) },
  quick: { jobs: 400, ms: 20, waits: false, body: (name, ms) => ({ name, ms }) },
  empty: { jobs: 5_000, ms: 0, waits: false, body: () => ({}) },
} satisfies Record<
  string,
  { jobs: number; ms: number; waits: boolean; body(name: string, ms: number): object }
>;

type Kind = keyof typeof BACKLOGS;
type Result = Readonly<Record<"perSecond" | "atOnce", number>>;

const { values, positionals } = parseArgs({
  options: { rounds: { type: "string", default: "3" }, commit: { type: "string", default: EARLIER } },
  allowPositionals: true,
});
const [brokers, runners, kinds] = choose(
  positionals,
  BROKERS,
  ["cron", "paid", "free"],
  Object.keys(BACKLOGS) as Kind[],
);
const rounds = Number(values.rounds);
using earlier = unpackForWorkers(values.commit);

async function runBacklog(app: App, kind: Kind): Promise<Result> {
  const { jobs, ms, body } = BACKLOGS[kind];
  const from = app.output().length;
  const printed = (): string | undefined =>
    app
      .output()
      .slice(from)
      .match(/BACKLOG (.*)/)?.[1];
  await app.enqueue(kind, jobs, (n) => ({ of: jobs, ...body(`${from}-${n}`, ms * uneven(n, 0.25, 1.75)) }));
  await app.cron();
  await until(`the backlog "${kind}" is done`, () => printed() !== undefined);
  const result = JSON.parse(printed() as string);
  return { perSecond: (1e3 * jobs) / result.ms, atOnce: result.atOnce };
}

async function compare(apps: readonly App[], kind: Kind): Promise<Record<string, number>> {
  const contenders = apps.map((app) => () => runBacklog(app, kind));
  const [today = [], before = []] = BACKLOGS[kind].waits
    ? (await Promise.all(contenders.map((one) => alternate(rounds, [one])))).flat()
    : await alternate(rounds, contenders);
  const ratios = today.map(({ perSecond }, round) => perSecond / (before[round] as Result).perSecond);
  return {
    "jobs a second": median(today.map(({ perSecond }) => perSecond)),
    "ratio, first round": ratios[0] as number,
    "ratio, median": median(ratios),
    "jobs at once": median(today.map(({ atOnce }) => atOnce)),
    "jobs at once, earlier": median(before.map(({ atOnce }) => atOnce)),
  };
}

async function measure(setup: Setup): Promise<void> {
  const queues = Object.fromEntries(kinds.map((kind) => [kind, { handler: "timed", concurrency: SLOTS }]));
  await using today = await deploy("queues_worker.ts", setup, { queues });
  await using before = await deploy("queues_worker.ts", { ...setup, root: earlier.root }, { queues });
  const columns: [string, Record<string, number>][] = [];
  for (const kind of kinds) columns.push([kind, await compare([today, before], kind)]);
  console.log(`${setup.broker} ${setup.runner}: ${today.service.repeated()} repeated effects`);
  printColumns(columns);
  for (const failure of new Set(await today.failures())) console.error(failure);
}

for (const broker of brokers) for (const runner of runners) await measure({ broker, runner });
