/**
 * Measures apps that enqueue one job per request, and may wait for its result.
 *
 * @module
 */
import { NODE } from "../../tests/hosts/node/process.ts";
import { startPostgres } from "../../tests/support/postgres_server.ts";
import { startRedis } from "../../tests/support/redis_server.ts";
import type { LiveParams } from "../children/live.ts";
import { alternate } from "../support/alternate.ts";
import type { Bench, Context } from "../support/bench.ts";
import { runChild } from "../support/child.ts";
import { median, written } from "../support/figures.ts";
import { type Link, startLink } from "../support/link.ts";
import { peer } from "../support/peers.ts";
import { newDatabase } from "../support/servers.ts";

const RIVALS = {
  bullmq: ["BullMQ", "bullmq"],
  graphile_worker: ["graphile-worker", "graphile-worker"],
  dbos: ["DBOS", "@dbos-inc/dbos-sdk"],
} as const;

const RUNTIMES = { Node: NODE, Bun: process.execPath } as const;
type Runtime = keyof typeof RUNTIMES;

interface Case extends Pick<LiveParams, "work" | "until" | "callers" | "isScattered" | "hasLongJob"> {
  readonly title: string;
  readonly rival: keyof typeof RIVALS;
  /** The calls of Eddy and of the rival in a quick run. They should take at most about a second. */
  readonly calls: readonly [eddy: number, rival: number];
  /** How many times as fast Eddy should be. */
  readonly bar?: number;
  /** The round trip that a proxy adds to each request, in milliseconds. */
  readonly awayMs?: number;
  /** True to compare the server's CPU time for each call. */
  readonly isCpu?: boolean;
}

const ONE = { work: "job", until: "stored", callers: 1 } as const;
const MANY = { ...ONE, callers: 16 } as const;
const WAITING = { until: "result", callers: 1 } as const;

const WORKER = { ...MANY, title: "16 callers and a worker", until: "done" } as const;
const SCATTERED = {
  ...MANY,
  title: "16 callers enqueue from separate callbacks",
  isScattered: true,
} as const;
const RESULT = { ...WAITING, title: "from enqueue to result", work: "result", rival: "bullmq" } as const;
const RUNS = { ...WORKER, title: "workflows of three steps", work: "steps", rival: "dbos" } as const;
const RUN = { ...WAITING, title: "from start to result", work: "steps", rival: "dbos" } as const;
const CHILDREN = { ...RUN, title: "20 children in turn", work: "children" } as const;
const LONE = { ...ONE, title: "one caller and a worker", until: "done" } as const;

const LIVE: readonly Case[] = [
  { ...ONE, title: "one caller enqueues", rival: "bullmq", calls: [6_000, 6_000], bar: 1.1 },
  { ...MANY, title: "16 callers enqueue", rival: "bullmq", calls: [40_000, 12_000], bar: 4 },
  { ...SCATTERED, rival: "bullmq", calls: [40_000, 12_000] },
  { ...WORKER, rival: "bullmq", calls: [20_000, 6_000], bar: 4 },
  { ...RESULT, calls: [600, 600], bar: 1.1 },
  { ...RESULT, title: "a result beside a long job", hasLongJob: true, calls: [600, 600], bar: 1.1 },
  { ...MANY, title: "16 callers enqueue", rival: "graphile_worker", calls: [10_000, 1_500], bar: 10 },
  { ...SCATTERED, rival: "graphile_worker", calls: [10_000, 1_500] },
  { ...RUNS, calls: [2_000, 400], bar: 6 },
  { ...RUN, calls: [200, 200], bar: 1.1 },
  { ...CHILDREN, calls: [12, 12], bar: 1.1 },
  { ...CHILDREN, title: "20 children through a queue", work: "queued", calls: [12, 4] },
  { ...RUN, title: "500 steps of 2 kB with sleeps", work: "sleeps", calls: [1, 1], bar: 1.1 },
];
const FAR: readonly Case[] = [
  { ...RESULT, awayMs: 2, calls: [40, 40] },
  { ...RUN, awayMs: 2, calls: [12, 6] },
  { ...CHILDREN, awayMs: 2, calls: [1, 1] },
  { ...RESULT, awayMs: 10, calls: [10, 10] },
  { ...RUN, awayMs: 10, calls: [4, 2] },
  { ...CHILDREN, awayMs: 10, calls: [1, 1] },
];
const CPU: readonly Case[] = [
  { ...WORKER, isCpu: true, rival: "bullmq", calls: [4_000, 2_000] },
  { ...LONE, isCpu: true, rival: "bullmq", calls: [500, 500] },
  { ...WORKER, isCpu: true, rival: "graphile_worker", calls: [2_000, 200] },
  { ...LONE, isCpu: true, rival: "graphile_worker", calls: [150, 150] },
  { ...RUNS, isCpu: true, calls: [300, 80] },
  { ...RUN, isCpu: true, calls: [30, 30] },
  { ...CHILDREN, isCpu: true, calls: [2, 2] },
];

interface Server {
  readonly name: string;
  readonly pid: number;
  /** Returns the URL of a database without jobs. */
  empty(): Promise<string>;
}

async function startServers(stack: AsyncDisposableStack): Promise<Record<"redis" | "postgres", Server>> {
  const redis = stack.adopt(await startRedis(), (one) => one.stop());
  const postgres = stack.adopt(await startPostgres("autovacuum=off"), (one) => one.stop());
  const sql = postgres.client(1);
  const [file] = await sql`select pg_read_file('postmaster.pid') as text`.finally(() => sql.end());
  return {
    redis: {
      name: "Redis",
      pid: Number(/process_id:(\d+)/.exec(String(await redis.command("INFO")))?.[1]),
      empty: () => redis.command("FLUSHALL").then(() => redis.url),
    },
    postgres: {
      name: "Postgres",
      pid: Number.parseInt(file?.text, 10),
      empty: () => newDatabase(postgres, "on"),
    },
  };
}

async function compareCase(context: Context, one: Case, server: Server, runtime: Runtime): Promise<void> {
  const { title, rival, calls, bar, awayMs, isCpu, ...load } = one;
  const name = `${server.name}, ${runtime}, ${title}${awayMs ? `, ${awayMs} ms away` : ""}`;
  if (context.cases?.test(name) === false) return;
  let link: Link | undefined;
  const runOf = (contender: LiveParams["contender"], quick: number) => async (): Promise<number> => {
    context.progress(`${contender}: ${name}`);
    const url = new URL(await server.empty());
    if (awayMs !== undefined) {
      link ??= await startLink(Number(url.port), awayMs / 2);
      url.port = String(link.port);
    }
    const params: LiveParams = {
      ...load,
      contender,
      url: url.href,
      sleeps: context.pick(500, 500, 5),
      calls: context.pick(5 * quick, quick, Math.min(quick, 2)),
      ...(isCpu && { serverPid: server.pid }),
    };
    return (await runChild<{ value: number }>("live.ts", params, { command: [RUNTIMES[runtime]] })).value;
  };
  const contenders = [runOf("eddy", calls[0]), runOf(rival, calls[1])];
  const runs = await alternate(context.rounds, contenders).finally(() => link?.stop());
  const [value = 0, other = 0] = runs.map(median);
  const unit = isCpu ? "ms CPU" : load.until === "result" ? "ms" : "jobs/s";
  const ratio = unit === "jobs/s" ? value / other : other / value;
  context.row({
    case: name,
    value,
    unit,
    against: `${peer(RIVALS[rival][0], RIVALS[rival][1])}: ${written(other)}`,
    ratio,
    ...(bar !== undefined && { bar: { text: `≥ ${bar} ×`, met: ratio >= bar } }),
  });
}

async function compare(
  context: Context,
  cases: readonly Case[],
  runtimes: readonly Runtime[],
): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const { redis, postgres } = await startServers(stack);
  for (const runtime of runtimes)
    for (const one of cases)
      await compareCase(context, one, one.rival === "bullmq" ? redis : postgres, runtime);
  context.note("A ratio above 1 means that Eddy is faster, also for times. bench/README.md has the method.");
}

export const live: Bench = {
  name: "live",
  title: "one job per call, compared with BullMQ, graphile-worker and DBOS on Node and on Bun",
  run: (context) => compare(context, LIVE, ["Node", "Bun"]),
};

export const distance: Bench = {
  name: "distance",
  title: "one job per call with a broker that is 2 and 10 ms away, beside BullMQ and DBOS",
  run: (context) => compare(context, FAR, ["Node"]),
};

export const database: Bench = {
  name: "database",
  title: "the database's CPU time for each job, beside BullMQ, graphile-worker and DBOS",
  run: (context) => compare(context, CPU, ["Node"]),
};
