/**
 * `move`: moves jobs to another broker.
 *
 * @module
 */

import { isDeepStrictEqual } from "node:util";
import { type Broker, supports } from "../../../src/broker.ts";
import { type QueueDefinition, queue as queueNamed } from "../../../src/define/queue.ts";
import type { WorkerDefinition } from "../../../src/define/worker.ts";
import { BrokerRefusedError, NotSupportedError, QueueAbsentError } from "../../../src/errors.ts";
import type { MovableQueue, MovingQueue } from "../../../src/job/groups/moving.ts";
import { movable, moveQueues, type ReportingHost } from "../../../src/move/all_queues.ts";
import type { MoveResult } from "../../../src/move/queue.ts";
import { SameBrokerError } from "../../../src/move/same_broker.ts";
import { counted } from "../../../src/util/counted.ts";
import { BROKER_FLAG, type Context, defineCommand, FAILED_HELP } from "../command.ts";
import { UsageError } from "../input/flags.ts";
import { intoObject } from "../move/into_objects.ts";
import { assertSamePartition, retireOldStore } from "../move/partitions.ts";
import { atSide, workerAt } from "../move/sides.ts";
import { WorkerBroker } from "../move/worker_broker.ts";
import { printable } from "../output/printable.ts";
import { progressBar, steadyProgress } from "../output/progress.ts";
import { PARTITION_FLAGS } from "../partitions/choice.ts";
import { withoutWorker } from "../process/load_worker.ts";
import { QUEUE_FLAGS } from "../queue_command.ts";
import {
  allQueues,
  assertThere,
  defineQueue,
  knownWorker,
  listQueues,
  openQueue,
  refuseAbsent,
} from "../queues.ts";

/** The exit code if workers still hold jobs. */
const WORK_LEFT = 3;
const PEEK_TIMEOUT_MS = 20_000;
/** The most jobs that are moved in one batch. */
const BATCH_SIZE = 1_000;
/** The same through a Worker, which has 10 ms of CPU time for a request on the free plan. */
const WORKER_BATCH_SIZE = 100;
const SAME_BROKER = "--from and --to are the same broker";

const { worker, json, "any-queue": anyQueue } = QUEUE_FLAGS;

export default defineCommand({
  name: "move",
  args: "[QUEUE…] --to BROKER",
  summary: "Move jobs to another broker",
  about: `Moves the jobs of each QUEUE, or of all queues: ready and delayed ones, and dead letters. Schedules move too, and
stop at the old broker. Workers may run at both brokers. With schedules, run this command once before you
start the new workers: until then, each broker runs them.
The old queues pause while it runs. So do the new ones that get parents or children.
If the command is interrupted, run it again: no job is lost, and none runs twice.

The credentials for --from are in the usual variables. Those for --to are in the same variables with TO_ in front, such as
TO_EDDY_BROKER_TOKEN. For Postgres, put the whole URL into TO_EDDY_BROKER and leave out --to.
For Durable Objects, give the address of their Worker's HTTP API as worker:https://HOST/PATH, and its token in EDDY_TOKEN or
TO_EDDY_TOKEN.`,
  exits: {
    0: "all jobs were moved",
    1: FAILED_HELP,
    [WORK_LEFT]: "workers still hold jobs at the old broker; run it again when these have ended",
  },
  flags: {
    from: { ...BROKER_FLAG, help: BROKER_FLAG.help.replace("the broker", "the old broker") },
    to: { kind: "text", value: "BROKER", help: "the new broker (default: $TO_EDDY_BROKER)" },
    worker,
    "any-queue": anyQueue,
    json,
    partition: PARTITION_FLAGS.partition,
  },
  async run(context, { flags, positionals }) {
    const { env, io } = context;
    if (!(flags.to || env.TO_EDDY_BROKER || env.TO_UPSTASH_REDIS_REST_URL))
      throw new UsageError("Missing --to BROKER");
    // A Worker reports its queues itself, and its code may only run at Cloudflare.
    const isFromWorker = workerAt("from", context, flags.from) !== undefined;
    if (isFromWorker && flags.worker !== undefined)
      throw new UsageError("Use either --worker or --from worker:URL, not both");
    const known = isFromWorker ? undefined : await knownWorker(flags, context);
    const definition = known?.definition;
    const named = [...new Set(positionals)].map((name) =>
      defineQueue(name, definition, { found: known?.found }),
    );
    return await atSide("from", context, flags.from, async (from, fromSpec) => {
      if (fromSpec !== undefined) assertThere(fromSpec);
      const sources: Source[] = [];
      for (const given of named.length > 0 ? named : await allQueues(from, definition, io)) {
        const queue = from instanceof WorkerBroker ? from.define(given.name) : given;
        try {
          sources.push({ definition: queue, queue: await openToMove("from", from, queue, definition) });
        } catch (error) {
          // A declared queue that was never used does not exist yet, and has nothing to move.
          if (!(error instanceof QueueAbsentError) || named.length > 0) {
            await refuseAbsent(error, from, queue.name, known !== undefined);
          }
        }
      }
      return await atSide("to", withoutWorker(context), flags.to, async (to, toSpec) => {
        if (toSpec !== undefined && isDeepStrictEqual(fromSpec, toSpec)) throw new UsageError(SAME_BROKER);
        await assertSamePartition(from, to);
        const pairs: MovingQueue[] = [];
        for (const source of sources) {
          const target = await openToMove("to", to, source.definition, definition);
          pairs.push({
            source: source.queue,
            target: to instanceof WorkerBroker ? intoObject(target) : target,
          });
        }
        const isToWorker = to instanceof WorkerBroker;
        const isDone = await moveQueues(hostOf(context, flags.json, isFromWorker || isToWorker), {
          to,
          pairs,
          openAll: named.length > 0 ? () => visibleQueues(from, sources) : undefined,
          hasOutboxes: isFromWorker,
          // A Worker may have several addresses, and two Workers may share their objects.
          mayBeSame: isFromWorker && isToWorker,
        }).catch((error) => {
          throw error instanceof SameBrokerError ? new UsageError(SAME_BROKER) : error;
        });
        if (!isDone) return WORK_LEFT;
        if (named.length === 0) await retireOldStore(from, to);
        return 0;
      });
    });
  },
});

interface Source {
  readonly definition: QueueDefinition;
  readonly queue: MovableQueue;
}

/** Opens a queue. Only the new broker creates one that is missing. */
async function openToMove(
  side: "from" | "to",
  broker: Broker,
  definition: QueueDefinition,
  worker: WorkerDefinition | undefined,
): Promise<MovableQueue> {
  // A store with `atomic` lists jobs in one request, with all their saved work. That may be many megabytes.
  const timeoutMs = supports(broker, "atomic") ? PEEK_TIMEOUT_MS : 0;
  return movable(broker, await openQueue(broker, definition, worker, side === "to", timeoutMs), side);
}

/** Opens all queues of a broker. Returns only the named ones if the credentials allow no others. */
async function visibleQueues(broker: Broker, named: readonly Source[]): Promise<MovableQueue[]> {
  try {
    const names = await listQueues(broker);
    return await Promise.all(names.map((name) => openToMove("from", broker, queueNamed(name), undefined)));
  } catch (error) {
    if (!(error instanceof NotSupportedError || error instanceof BrokerRefusedError)) throw error;
    return named.map(({ queue }) => queue);
  }
}

/** Returns the host that prints a move's progress and results. */
function hostOf({ io, platform }: Context, asJson: boolean, isThroughWorker: boolean): ReportingHost {
  return {
    platform,
    batchSize: isThroughWorker ? WORKER_BATCH_SIZE : BATCH_SIZE,
    warn: (text) => io.err(text),
    startProgress() {
      const show = steadyProgress(io, platform);
      return (done, total) => show(() => progressBar(done, total));
    },
    onPass(result) {
      if (!asJson) io.out(printable(readable(result)));
    },
    onResults(results) {
      if (asJson) io.out(JSON.stringify(results));
      else if (results.length === 0) io.out("There are no queues");
    },
  };
}

function readable({ queue, moved, duplicates, held, schedules, messages }: MoveResult): string {
  const also = schedules === undefined ? "" : ` and ${counted(schedules, "schedule")}`;
  return [
    `Moved ${counted(moved, "job")}${also} of ${queue}`,
    ...(messages === undefined ? [] : [`${counted(messages, "kept message")} moved too`]),
    ...(duplicates > 0
      ? [`${duplicates.toLocaleString("en")} dropped, because the new broker has jobs with their ids`]
      : []),
    ...(held > 0 ? [`${counted(held, "job")} still running at the old broker`] : []),
  ].join(". ");
}
