import { wrapQueue } from "../../adapters/kit/wrap_queue.ts";
import type { Context } from "../../runtimes/cli/command.ts";
import { CommandError } from "../../runtimes/cli/flags.ts";
import { WorkerBroker } from "../../runtimes/cli/move/worker_broker.ts";
import { counted } from "../../runtimes/cli/printable.ts";
import { progressBar, steadyProgress } from "../../runtimes/cli/progress.ts";
import { offered } from "../../runtimes/cli/queues.ts";
import {
  type Broker,
  type BrokerQueue,
  MEMBER_HEADER,
  type MovedBatch,
  type MovedJob,
  offers,
} from "../broker.ts";
import { byteLength } from "../define/body.ts";
import { isSchedule } from "../define/schedule.ts";
import { mustSupport } from "../job/enqueue/new_jobs.ts";
import type { GroupMove } from "../job/groups/moving.ts";
import { hasWaited, readSaved } from "../job/saved.ts";
import { shownId } from "../names.ts";
import { adopt, rescueSchedules } from "../schedules/adopt.ts";
import { assertMovable, countDoubled, hasSchedules, isSameStore, moveSchedules } from "../schedules/move.ts";
import { ScheduleStore } from "../schedules/store.ts";
import type { FamilyMove } from "./families.ts";
import { moveKept } from "./kept_messages.ts";
import { withListings } from "./listings.ts";
import { copyPauses, dropPauses, unblocked, wakeBlockers } from "./paused_keys.ts";
import { assertTakesRuns, compact, withPages } from "./runs.ts";
import { sameBroker } from "./same_broker.ts";

/** The most jobs that travel together. */
const BATCH_SIZE = 1_000;
/** The same through a Worker, which has 10 ms of CPU time for a request on the free plan. */
const WORKER_BATCH_SIZE = 100;

export interface Move {
  readonly from: Broker;
  readonly to: Broker;
  readonly source: BrokerQueue;
  readonly target: BrokerQueue;
  readonly groups: GroupMove;
  readonly families: FamilyMove;
}

export interface Result {
  readonly queue: string;
  readonly moved: number;
  /** How many were dropped, because the new broker has jobs with their ids. */
  readonly duplicates: number;
  /** How many jobs workers hold at the old broker. */
  readonly held: number;
  /** How many schedules were moved. Left out if there were none. */
  readonly schedules?: number;
  /** How many kept messages were moved. Left out if there were none. */
  readonly messages?: number;
}

/** Moves all jobs of a queue that no worker holds. */
export async function moveQueue(context: Context, move: Move): Promise<Result> {
  const { io, platform } = context;
  const { from, to, source, target, groups, families } = move;
  const moveOut = offered(from, source, "moving jobs to another broker", source.moveOut);
  const moveIn = offered(to, target, "taking in jobs of another broker", target.moveIn);
  // Schedules go first, so that they add no more jobs at the old broker.
  await rescueSchedules(source, platform);
  let schedules = await moveOwnSchedules(context, move);
  const pauses = await copyPauses(move, platform);
  const { ready = 0, delayed = 0, dead = 0 } = (await source.sizes?.()) ?? {};
  const showProgress = steadyProgress(io, platform);
  let taken = 0;
  let grouped = 0;
  let moved = 0;
  let messages = 0;
  const size = from instanceof WorkerBroker || to instanceof WorkerBroker ? WORKER_BATCH_SIZE : BATCH_SIZE;
  // The pages of one batch may take longer than the pause lasts.
  const paged = { target, source: keepingPaused(source, families) };
  await families.keepPaused();
  if (pauses.size > 0) await wakeBlockers(paged.source, platform);
  for (let batch = await moveOut(size); batch; batch = await moveOut(size, batch.id)) {
    const jobs = batch.jobs.filter((job) => !isSchedule(job) || !offers(source, "records"));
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
      await families.prepareFor(source, jobs);
      const ids = new Set(jobs.map(({ id }) => id));
      messages += await moveKept(move, platform, (id) => ids.has(id));
      const arrive = async (): Promise<number> => {
        const current = await withoutReplaced(target, await unblocked(source, platform, jobs));
        return moveIn({ id: batch.id, jobs: current.map(compact) });
      };
      moved += await withPages(paged, platform, jobs, () => withListings(move, platform, jobs, arrive));
    } catch (error) {
      const count = counted(batch.jobs.length, "job");
      io.err(`${count} of ${source.name} will not run until they have arrived. Run this command again`);
      throw error;
    }
    await families.keepPaused();
    taken += jobs.length;
    grouped += batch.jobs.filter(({ saved }) => readSaved(saved).group !== undefined).length;
    showProgress(() => progressBar(taken, Math.max(taken, ready + delayed + dead)));
  }
  const hasNoJob = async (id: string): Promise<boolean> =>
    ((await source.find?.(id))?.state ?? "done") === "done";
  messages += await moveKept(move, platform, hasNoJob);
  if (grouped > 0) {
    io.err(
      `${counted(grouped, "job")} of ${source.name} belong to groups of an earlier release. If others of a group ran at the old broker, its last job will not come`,
    );
  }
  const held = (await source.sizes?.())?.held ?? 0;
  if (held === 0) await dropPauses(source, platform, pauses);
  return {
    queue: source.name,
    moved,
    duplicates: Math.max(0, taken - moved),
    held,
    ...(schedules > 0 && { schedules }),
    ...(messages > 0 && { messages }),
  };
}

/**
 * Leaves out each debounced job that has a successor at the new broker. It would run after that one, with an
 * older body. Jobs that have started, and members of groups, still have to end.
 */
async function withoutReplaced(target: BrokerQueue, jobs: readonly MovedJob[]): Promise<MovedJob[]> {
  const kept: MovedJob[] = [];
  for (const job of jobs) {
    const hasStarted = job.attempts > 0 || job.diedAt !== undefined || hasWaited(job);
    const isReplaceable = job.unique !== undefined && !hasStarted && !(MEMBER_HEADER in job.headers);
    const other = isReplaceable ? await target.find?.(job.id) : undefined;
    if (other === undefined || other.enqueuedAt <= job.enqueuedAt) kept.push(job);
  }
  return kept;
}

function keepingPaused(source: BrokerQueue, families: FamilyMove): BrokerQueue {
  return wrapQueue(
    source,
    () => ({}),
    (_, call) => families.keepPaused().then(call),
  );
}

/** Returns why a batch cannot be moved, if anything prevents that. */
async function faultOf(
  { id, jobs }: MovedBatch,
  { to, source, target, families }: Move,
): Promise<Error | undefined> {
  // A broker can have several addresses.
  if ((await target.moveOut?.(0))?.id === id) return sameBroker();
  try {
    assertTakesRuns(to, source.name, jobs);
    for (const job of jobs.map(compact))
      assertFits(job, to, target, `for job ${shownId(job.id)} of queue ${source.name}`);
    await families.assertWhole(source, jobs);
    return undefined;
  } catch (error) {
    return error as Error;
  }
}

function assertFits({ body, ...job }: MovedJob, to: Broker, { limits }: BrokerQueue, purpose: string): void {
  if (job.key !== undefined) mustSupport(to, "keys", "key", purpose);
  if (job.signals || job.wait || hasWaited(job)) mustSupport(to, "signals", "a wait or a signal", purpose);
  const { steps, group } = readSaved(job.saved);
  if (steps !== undefined || group !== undefined) mustSupport(to, "save", "a saved step or a group", purpose);
  if (job.unique !== undefined) mustSupport(to, "unique", "unique", purpose);
  if (byteLength(body) > limits.maxBodyBytes) {
    throw new CommandError(
      `The ${to.name} broker takes bodies of up to ${limits.maxBodyBytes} bytes, but the one ${purpose} has ${byteLength(body)}`,
    );
  }
  const { id, key = "", headers, saved = "" } = job;
  const bytes = byteLength(body) + byteLength(id + key + JSON.stringify(headers) + saved);
  if (bytes <= (limits.maxJobBytes ?? Infinity)) return;
  throw new CommandError(
    `The ${to.name} broker takes ${limits.maxJobBytes} bytes of body and saved work, but there are ${bytes} ${purpose}. Let that job finish, or cancel it`,
  );
}

/** Returns how many schedules were moved. */
async function moveOwnSchedules({ io, platform }: Context, { to, source, target }: Move): Promise<number> {
  const [own, other] = [new ScheduleStore(source, platform), new ScheduleStore(target, platform)];
  if (!offers(source, "records") || !(await hasSchedules(own))) return 0;
  if (!offers(target, "records")) {
    io.err(`The schedules of ${source.name} stay at the old broker, because ${to.name} cannot keep them`);
    return 0;
  }
  await assertMovable(own, to, target);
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
