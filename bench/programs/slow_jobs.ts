/**
 * Counts what a backlog of slow, uneven jobs costs a worker with 50 slots, 50 ms from Redis over HTTP.
 *
 * `bun bench/programs/slow_jobs.ts [--seconds 25]`
 *
 * @module
 */
import { parseArgs } from "node:util";
import { createJobs, queue } from "../../runtimes/app/mod.ts";
import { uneven } from "../../tests/hosts/busy/call_figures.ts";
import { farAway } from "../../tests/hosts/busy/distance.ts";
import { startRedisOverHttp } from "../../tests/support/gateway.ts";
import { commandsOf } from "../support/redis_cost.ts";
import { printColumns } from "../support/table.ts";

const SLOTS = 50;
/** The jobs' average time, which is exponentially distributed. */
const JOB_MS = 3_000;

const { values: flags } = parseArgs({ options: { seconds: { type: "string", default: "25" } } });
const measuredMs = 1_000 * Number(flags.seconds);

async function measure(claimAhead: boolean): Promise<[string, Record<string, number>]> {
  await using stack = new AsyncDisposableStack();
  const redis = stack.adopt(await startRedisOverHttp(), (one) => one.stop());
  const url = await farAway(redis.gateway.url, stack, 50);
  const counts = { started: 0, released: 0 };
  const work = queue<number>("work").handle(({ body }) => Bun.sleep(body), {
    concurrency: SLOTS,
    claimAhead,
  });
  const jobs = createJobs({
    queues: [work],
    broker: () => redis.connect({ url }),
    log() {},
    on(event) {
      if (event.type === "started") counts.started += 1;
      if (event.type === "settled" && event.verdict === "release") counts.released += 1;
    },
  });
  stack.defer(() => jobs.close());
  const length = SLOTS * (10 + measuredMs / JOB_MS);
  await jobs.enqueueMany(
    work,
    Array.from({ length }, (_, n) => ({ body: -JOB_MS * Math.log(uneven(n, 1, 0)) })),
  );
  const before = await commandsOf(redis);
  await jobs.start();
  await Bun.sleep(measuredMs);
  const commands = (await commandsOf(redis)) - before;
  return [`claimAhead: ${claimAhead}`, { ...counts, "commands a job": commands / counts.started }];
}

printColumns(await Promise.all([true, false].map(measure)));
