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
import { startLink } from "../support/link.ts";
import { peer } from "../support/peers.ts";
import { newDatabase } from "../support/servers.ts";

const RIVALS = {
  bullmq: ["BullMQ", "bullmq"],
  graphile_worker: ["graphile-worker", "graphile-worker"],
  dbos: ["DBOS", "@dbos-inc/dbos-sdk"],
} as const;

interface Case extends Pick<LiveParams, "work" | "until" | "callers" | "isScattered" | "hasLongJob"> {
  readonly title: string;
  readonly rival: keyof typeof RIVALS;
  /** The calls of Eddy and of the rival in a quick run. They should take about a second. */
  readonly calls: readonly [eddy: number, rival: number];
  /** How many times as fast Eddy should be. */
  readonly bar?: number;
  /** True if a request to the store takes 10 ms. */
  readonly isFar?: boolean;
}

const ONE = { work: "job", until: "stored", callers: 1 } as const;
const MANY = { ...ONE, callers: 16 } as const;
const WAITING = { until: "result", callers: 1 } as const;
const RUN = { ...WAITING, rival: "dbos", bar: 1.1 } as const;
const SCATTERED = {
  ...MANY,
  title: "16 callers enqueue from separate callbacks",
  isScattered: true,
} as const;

/** Returns a case, and the same with the store 10 ms away. */
function nearAndFar(near: Case, calls: number): Case[] {
  const { bar: _, ...same } = near;
  return [near, { ...same, title: `${near.title}, 10 ms away`, calls: [calls, calls], isFar: true }];
}

const ON_REDIS: readonly Case[] = [
  { ...ONE, title: "one caller enqueues", rival: "bullmq", calls: [6_000, 6_000], bar: 1.1 },
  { ...MANY, title: "16 callers enqueue", rival: "bullmq", calls: [40_000, 12_000], bar: 4 },
  { ...SCATTERED, rival: "bullmq", calls: [40_000, 12_000] },
  {
    ...MANY,
    title: "16 callers and a worker",
    until: "done",
    rival: "bullmq",
    calls: [20_000, 6_000],
    bar: 4,
  },
  ...nearAndFar(
    {
      ...WAITING,
      title: "from enqueue to result",
      work: "result",
      rival: "bullmq",
      calls: [600, 600],
      bar: 1.1,
    },
    20,
  ),
  {
    ...WAITING,
    title: "a result beside a long job",
    work: "result",
    hasLongJob: true,
    rival: "bullmq",
    calls: [600, 600],
    bar: 1.1,
  },
];
const ON_POSTGRES: readonly Case[] = [
  { ...MANY, title: "16 callers enqueue", rival: "graphile_worker", calls: [10_000, 1_500], bar: 10 },
  { ...SCATTERED, rival: "graphile_worker", calls: [10_000, 1_500] },
  {
    ...MANY,
    title: "workflows of three steps",
    work: "steps",
    until: "done",
    rival: "dbos",
    calls: [2_000, 400],
    bar: 6,
  },
  ...nearAndFar({ ...RUN, title: "from start to result", work: "steps", calls: [200, 200] }, 8),
  ...nearAndFar({ ...RUN, title: "20 children in turn", work: "children", calls: [12, 12] }, 1),
  { ...RUN, title: "500 steps of 2 kB with sleeps", work: "sleeps", calls: [1, 1] },
];

/** @param empty returns the URL of a store without jobs. */
async function compare(
  context: Context,
  store: string,
  cases: readonly Case[],
  empty: () => Promise<string>,
): Promise<void> {
  for (const [runtime, program] of Object.entries({ Node: NODE, Bun: process.execPath })) {
    for (const { title, rival, calls, bar, isFar, ...load } of cases) {
      const runOf = (contender: LiveParams["contender"], quick: number) => async (): Promise<number> => {
        context.progress(`${contender} on ${runtime}, ${title}`);
        await using stack = new AsyncDisposableStack();
        const url = new URL(await empty());
        if (isFar)
          url.port = String(stack.adopt(await startLink(Number(url.port), 5), (one) => one.stop()).port);
        const params: LiveParams = {
          ...load,
          contender,
          url: url.href,
          sleeps: context.pick(500, 500, 5),
          calls: context.pick(5 * quick, quick, Math.min(quick, 2)),
        };
        return (await runChild<{ value: number }>("live.ts", params, { command: [program] })).value;
      };
      const runs = await alternate(context.rounds, [runOf("eddy", calls[0]), runOf(rival, calls[1])]);
      const [value = 0, other = 0] = runs.map(median);
      const isTime = load.until === "result";
      const ratio = isTime ? other / value : value / other;
      context.row({
        case: `${store}, ${runtime}, ${title}`,
        value,
        unit: isTime ? "ms" : "jobs/s",
        against: `${peer(RIVALS[rival][0], RIVALS[rival][1])}: ${written(other)}`,
        ratio,
        ...(bar !== undefined && { bar: { text: `≥ ${bar} ×`, met: ratio >= bar } }),
      });
    }
  }
}

export const live: Bench = {
  name: "live",
  title: "one job per call, compared with BullMQ, graphile-worker and DBOS on Node and on Bun",
  async run(context) {
    await using stack = new AsyncDisposableStack();
    const redis = stack.adopt(await startRedis(), (one) => one.stop());
    await compare(context, "Redis", ON_REDIS, async () => {
      await redis.command("FLUSHALL");
      return redis.url;
    });
    const postgres = stack.adopt(await startPostgres("autovacuum=off"), (one) => one.stop());
    await compare(context, "Postgres", ON_POSTGRES, () => newDatabase(postgres, "on"));
    context.note(
      "A ratio above 1 means that Eddy is faster, also for times. docs/figures.md has the method.",
    );
  },
};
