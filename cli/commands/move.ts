/**
 * `move`: moves jobs to another broker.
 *
 * @module
 */

import { isDeepStrictEqual } from "node:util";
import type { BrokerSpec } from "../../runtimes/broker_spec.ts";
import {
  type Broker,
  type BrokerQueue,
  hasRecords,
  type MovedBatch,
  type MovedJob,
} from "../../src/broker.ts";
import { byteLength } from "../../src/define/body.ts";
import { type QueueDefinition, queue as queueNamed } from "../../src/define/queue.ts";
import { readSaved } from "../../src/define/saved.ts";
import { isSchedule } from "../../src/define/schedule.ts";
import { mustSupport } from "../../src/enqueue/new_jobs.ts";
import { BrokerRefusedError, NotSupportedError, QueueAbsentError } from "../../src/errors.ts";
import { GroupMove, type MovingQueue } from "../../src/groups/moving.ts";
import { shownId } from "../../src/names.ts";
import { adopt, rescueSchedules } from "../../src/schedules/adopt.ts";
import { countDoubled, hasSchedules, isSameStore, moveSchedules } from "../../src/schedules/move.ts";
import { ScheduleStore } from "../../src/schedules/store.ts";
import { BROKER_FLAG, type Context, defineCommand, FAILED_HELP } from "../command.ts";
import { CommandError, UsageError } from "../flags.ts";
import { counted, printable } from "../printable.ts";
import { progressBar, steadyProgress } from "../progress.ts";
import { QUEUE_FLAGS, refuseAbsent } from "../queue_command.ts";
import {
  assertThere,
  defineQueue,
  knownWorker,
  listQueues,
  offered,
  openQueue,
  withBroker,
} from "../queues.ts";
import { allQueues } from "./stats.ts";

/** The exit code if workers still hold jobs. */
const WORK_LEFT = 3;
/** The most jobs that travel together. */
const BATCH_SIZE = 1_000;

const { worker, json, "any-queue": anyQueue } = QUEUE_FLAGS;

export default defineCommand({
  name: "move",
  args: "[QUEUE…] --to BROKER",
  summary: "Move jobs to another broker",
  about: `Moves the jobs of each QUEUE, or of all queues: ready and delayed ones, and dead letters. Schedules move too, and
stop at the old broker. Workers may run at both brokers. With schedules, run this command once before you
start the new workers: until then, each broker runs them.
If the command is interrupted, run it again: no job is lost, and none runs twice.

The credentials for --from are in the usual variables. Those for --to are in the same variables with TO_ in front, such as
TO_EDDY_BROKER_TOKEN. For Postgres, put the whole URL into TO_EDDY_BROKER and leave out --to.`,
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
  },
  async run(context, { flags, positionals }) {
    const { env, io } = context;
    if (!(flags.to || env.TO_EDDY_BROKER || env.TO_UPSTASH_REDIS_REST_URL))
      throw new UsageError("Missing --to BROKER");
    const known = await knownWorker(flags, context);
    const definition = known?.definition;
    const named = [...new Set(positionals)].map((name) =>
      defineQueue(name, definition, { found: known?.found }),
    );
    return await atSide("from", "", context, flags.from, async (from, fromSpec) => {
      assertThere(fromSpec);
      const sources: Source[] = [];
      for (const queue of named.length > 0 ? named : await allQueues(from, definition, io)) {
        try {
          sources.push({ definition: queue, queue: await openQueue(from, queue, definition, false) });
        } catch (error) {
          // A queue of the worker may be unused so far.
          if (!(error instanceof QueueAbsentError) || named.length > 0) {
            await refuseAbsent(error, from, queue.name, known !== undefined);
          }
        }
      }
      return await atSide("to", "TO_", context, flags.to, async (to, toSpec) => {
        if (isDeepStrictEqual(fromSpec, toSpec)) throw sameBroker();
        const results: Result[] = [];
        const pairs: MovingQueue[] = [];
        for (const source of sources)
          pairs.push({
            source: source.queue,
            target: await openQueue(to, source.definition, definition, true),
          });
        const groups = new GroupMove(pairs);
        if (named.length > 0) await groups.assertWhole(() => visibleQueues(from, sources));
        await groups.copy();
        for (const pair of pairs) {
          const result = await moveQueue(context, { from, to, ...pair }, groups);
          results.push(result);
          if (!flags.json) io.out(printable(readable(result)));
        }
        if (flags.json) io.out(JSON.stringify(results));
        else if (results.length === 0) io.out("There are no queues");
        const waiting = await groups.finish();
        if (waiting > 0)
          io.err(
            `${counted(waiting, "group")} cannot complete until the old queues are empty. Run this command again`,
          );
        return waiting > 0 || results.some(({ held }) => held > 0) ? WORK_LEFT : 0;
      });
    });
  },
});

interface Source {
  readonly definition: QueueDefinition;
  readonly queue: BrokerQueue;
}

/** Opens all queues of a broker. Returns only the named ones if the credentials reach no further. */
async function visibleQueues(broker: Broker, named: readonly Source[]): Promise<BrokerQueue[]> {
  try {
    const names = await listQueues(broker);
    return await Promise.all(names.map((name) => openQueue(broker, queueNamed(name), undefined, false)));
  } catch (error) {
    if (!(error instanceof NotSupportedError || error instanceof BrokerRefusedError)) throw error;
    return named.map(({ queue }) => queue);
  }
}

/** Opens the broker of a flag. Its credentials are in variables that begin with `prefix`. */
async function atSide(
  flag: "from" | "to",
  prefix: string,
  context: Context,
  value: string | undefined,
  use: (broker: Broker, spec: BrokerSpec) => Promise<number>,
): Promise<number> {
  const env = new Proxy(context.env, { get: (all, name) => all[prefix + String(name)] });
  try {
    return await withBroker({ ...context, env }, value, use);
  } catch (error) {
    if (error instanceof Error) {
      error.message = error.message
        .replaceAll("--broker", `--${flag}`)
        .replace(/(?<!\w)(?=EDDY_(?:BROKER|NATS)|UPSTASH_REDIS)/g, prefix);
    }
    throw error;
  }
}

interface Move {
  readonly from: Broker;
  readonly to: Broker;
  readonly source: BrokerQueue;
  readonly target: BrokerQueue;
}

interface Result {
  readonly queue: string;
  readonly moved: number;
  /** How many were dropped, because the new broker has jobs with their ids. */
  readonly duplicates: number;
  /** How many jobs workers hold at the old broker. */
  readonly held: number;
  /** How many schedules were moved. Left out if there were none. */
  readonly schedules?: number;
}

/** Moves all jobs of a queue that no worker holds. */
async function moveQueue(context: Context, move: Move, groups: GroupMove): Promise<Result> {
  const { io, platform } = context;
  const { from, to, source, target } = move;
  const moveOut = offered(from, source, "moving jobs to another broker", source.moveOut);
  const moveIn = offered(to, target, "taking in jobs of another broker", target.moveIn);
  // Schedules go first, so that they add no more jobs at the old broker.
  await rescueSchedules(source, platform);
  let schedules = await moveOwnSchedules(context, move);
  const { ready = 0, delayed = 0, dead = 0 } = (await source.sizes?.()) ?? {};
  const showProgress = steadyProgress(io, platform);
  let taken = 0;
  let grouped = 0;
  let moved = 0;
  for (let batch = await moveOut(BATCH_SIZE); batch; batch = await moveOut(BATCH_SIZE, batch.id)) {
    const jobs = batch.jobs.filter((job) => !isSchedule(job) || !hasRecords(source));
    if (jobs.length < batch.jobs.length) {
      // A batch that an earlier release left in flight hides its schedules from a search.
      await adopt(new ScheduleStore(source, platform), batch.jobs, true);
      schedules += await moveOwnSchedules(context, move);
    }
    const fault = await faultOf({ ...batch, jobs }, move);
    if (fault !== undefined) {
      await offered(from, source, "taking in jobs of another broker", source.moveIn)(batch);
      await moveOut(0, batch.id);
      throw fault;
    }
    try {
      await groups.copyFor(batch.jobs);
      moved += await moveIn({ id: batch.id, jobs });
    } catch (error) {
      const count = counted(batch.jobs.length, "job");
      io.err(`${count} of ${source.name} will not run until they have arrived. Run this command again`);
      throw error;
    }
    taken += jobs.length;
    grouped += batch.jobs.filter(({ saved }) => readSaved(saved).group !== undefined).length;
    showProgress(() => progressBar(taken, Math.max(taken, ready + delayed + dead)));
  }
  if (grouped > 0) {
    io.err(
      `${counted(grouped, "job")} of ${source.name} belong to groups of an earlier release. If others of a group ran at the old broker, its last job will not come`,
    );
  }
  const held = (await source.sizes?.())?.held ?? 0;
  return {
    queue: source.name,
    moved,
    duplicates: Math.max(0, taken - moved),
    held,
    ...(schedules > 0 && { schedules }),
  };
}

/** Returns why a batch cannot be moved, if anything prevents that. */
async function faultOf({ id, jobs }: MovedBatch, { to, source, target }: Move): Promise<Error | undefined> {
  // A broker can have several addresses.
  if ((await target.moveOut?.(0))?.id === id) return sameBroker();
  try {
    for (const job of jobs) assertFits(job, to, target, `for job ${shownId(job.id)} of queue ${source.name}`);
    return undefined;
  } catch (error) {
    return error as Error;
  }
}

function assertFits({ body, ...job }: MovedJob, to: Broker, { limits }: BrokerQueue, purpose: string): void {
  if (job.key !== undefined) mustSupport(to, "keys", "key", purpose);
  const { steps, group } = readSaved(job.saved);
  if (steps !== undefined || group !== undefined) mustSupport(to, "save", "a saved step or a group", purpose);
  if (job.unique !== undefined) mustSupport(to, "unique", "unique", purpose);
  if (byteLength(body) <= limits.maxBodyBytes) return;
  throw new CommandError(
    `The ${to.name} broker takes bodies of up to ${limits.maxBodyBytes} bytes, but the one ${purpose} has ${byteLength(body)}`,
  );
}

function sameBroker(): UsageError {
  return new UsageError("--from and --to are the same broker");
}

/** Returns how many schedules were moved. */
async function moveOwnSchedules({ io, platform }: Context, { to, source, target }: Move): Promise<number> {
  const [own, other] = [new ScheduleStore(source, platform), new ScheduleStore(target, platform)];
  if (!hasRecords(source) || !(await hasSchedules(own))) return 0;
  if (!hasRecords(target)) {
    io.err(`The schedules of ${source.name} stay at the old broker, because ${to.name} cannot keep them`);
    return 0;
  }
  if (await isSameStore(other, own)) throw sameBroker();
  const doubled = await countDoubled(own, other);
  if (doubled > 0) {
    io.err(
      `${counted(doubled, "schedule")} of ${source.name} already ran at the new broker. ` +
        "Times that were due while both brokers had workers got a job at each",
    );
  }
  return await moveSchedules(own, other);
}

function readable({ queue, moved, duplicates, held, schedules }: Result): string {
  const also = schedules === undefined ? "" : ` and ${counted(schedules, "schedule")}`;
  return [
    `Moved ${counted(moved, "job")}${also} of ${queue}`,
    ...(duplicates > 0
      ? [`${duplicates.toLocaleString("en")} dropped, because the new broker has jobs with their ids`]
      : []),
    ...(held > 0 ? [`Workers still hold ${counted(held, "job")} at the old broker`] : []),
  ].join(". ");
}
