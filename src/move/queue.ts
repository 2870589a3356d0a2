/**
 * Moves the jobs of one queue, batch by batch, with all that belongs to them.
 *
 * @module
 */

import { type Broker, type FullQueue, MEMBER_HEADER, type MovedBatch, type MovedJob } from "../broker.ts";
import { byteLength } from "../define/body.ts";
import { isSchedule } from "../define/schedule.ts";
import { TooLargeError } from "../errors.ts";
import type { GroupMove, MovableQueue, MovingQueue } from "../job/groups/moving.ts";
import { hasJobSteps, readSaved } from "../job/saved.ts";
import { shownId } from "../names.ts";
import type { Platform } from "../platform.ts";
import { assertMovable, countDoubled, hasSchedules, isSameStore, moveSchedules } from "../schedules/move.ts";
import { ScheduleStore } from "../schedules/store.ts";
import { adopt, rescueSchedules } from "../schedules/stored_as_jobs.ts";
import { counted } from "../util/counted.ts";
import type { FamilyMove } from "./families.ts";
import { copyGroupIds } from "./group_ids.ts";
import { moveKept } from "./kept_messages.ts";
import { copyKeyLimits, dropKeyLimits } from "./key_limits.ts";
import { withListings } from "./listings.ts";
import { copyPauses, dropPauses, unblocked, wakeBlockers } from "./paused_keys.ts";
import { withJoinedSave, withPages } from "./runs.ts";
import { SameBrokerError } from "./same_broker.ts";

/** The caller of a move. */
export interface MoveHost {
  readonly platform: Platform;
  /** The most jobs that travel together. */
  readonly batchSize: number;
  /** Shows a sentence to the user. */
  warn(text: string): void;
  /** Called for each pass over a queue. Returns the function that shows its progress. */
  startProgress(): (done: number, total: number) => void;
}

export interface Move extends MovingQueue {
  readonly to: Broker;
  readonly groups: GroupMove;
  readonly families: FamilyMove;
}

export interface MoveResult {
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
export async function moveQueue(host: MoveHost, move: Move): Promise<MoveResult> {
  const { platform, batchSize } = host;
  const { source, target, groups, families } = move;
  // Schedules go first, so that they add no more jobs at the old broker.
  await rescueSchedules(source, platform);
  let schedules = await moveOwnSchedules(host, move);
  await copyGroupIds(move, platform);
  const pauses = await copyPauses(move, platform);
  const limited = await copyKeyLimits(move, (text) => host.warn(text));
  const { ready, delayed, dead } = await source.sizes();
  const showProgress = host.startProgress();
  let taken = 0;
  let grouped = 0;
  let moved = 0;
  let messages = 0;
  // The pages of one batch may take longer than the pause lasts.
  const paged = { target, source: keepingPaused(source, families) };
  await families.keepPaused();
  if (pauses.size > 0) await wakeBlockers(paged.source, platform);
  for (
    let batch = await source.moveOut(batchSize);
    batch;
    batch = await source.moveOut(batchSize, batch.id)
  ) {
    const jobs = batch.jobs.filter((job) => !isSchedule(job));
    if (jobs.length < batch.jobs.length) {
      // Adopts these schedules here, because no search finds a job that is in a batch.
      await adopt(new ScheduleStore(source, platform), batch.jobs, true);
      schedules += await moveOwnSchedules(host, move);
    }
    const fault = await faultOf({ ...batch, jobs }, move);
    if (fault !== undefined) {
      await source.moveIn(batch);
      await source.moveOut(0, batch.id);
      throw fault;
    }
    try {
      await groups.copyFor(batch.jobs);
      await families.prepareFor(source, jobs);
      const ids = new Set(jobs.map(({ id }) => id));
      messages += await moveKept(move, platform, (id) => ids.has(id));
      const arrive = async (): Promise<number> => {
        const current = await withoutReplaced(target, await unblocked(source, platform, jobs));
        return target.moveIn({ id: batch.id, jobs: current.map(withJoinedSave) });
      };
      moved += await withPages(paged, platform, jobs, () => withListings(move, platform, jobs, arrive));
    } catch (error) {
      const count = counted(batch.jobs.length, "job");
      host.warn(`${count} of ${source.name} will not run until they have arrived. Run this command again`);
      throw error;
    }
    await families.keepPaused();
    taken += jobs.length;
    grouped += batch.jobs.filter(({ saved }) => readSaved(saved).group !== undefined).length;
    showProgress(taken, Math.max(taken, ready + delayed + dead));
  }
  const hasNoJob = async (id: string): Promise<boolean> =>
    ((await source.find(id))?.state ?? "done") === "done";
  messages += await moveKept(move, platform, hasNoJob);
  if (grouped > 0) {
    host.warn(
      `${counted(grouped, "job")} of ${source.name} carry their group, which no broker stores. If others of a group ran at the old broker, its last job will not come`,
    );
  }
  const { held } = await source.sizes();
  if (held === 0) {
    await dropPauses(source, platform, pauses);
    await dropKeyLimits(source, limited);
  }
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
async function withoutReplaced(target: FullQueue, jobs: readonly MovedJob[]): Promise<MovedJob[]> {
  const kept: MovedJob[] = [];
  for (const job of jobs) {
    const hasStarted = job.attempts > 0 || job.diedAt !== undefined || hasJobSteps(job);
    const isReplaceable = job.unique !== undefined && !hasStarted && !(MEMBER_HEADER in job.headers);
    const other = isReplaceable ? await target.find(job.id) : undefined;
    if (other === undefined || other.enqueuedAt <= job.enqueuedAt) kept.push(job);
  }
  return kept;
}

/** Returns a queue that renews the pauses before each of its calls. */
function keepingPaused(source: MovableQueue, families: FamilyMove): MovableQueue {
  return new Proxy(source, {
    get(queue, name) {
      const member: unknown = Reflect.get(queue, name);
      if (typeof member !== "function") return member;
      return (...args: unknown[]) => families.keepPaused().then(() => member.apply(queue, args));
    },
  });
}

/** Returns why a batch cannot be moved, if anything prevents that. */
async function faultOf(
  { id, jobs }: MovedBatch,
  { to, source, target, families }: Move,
): Promise<Error | undefined> {
  // A broker can have several addresses. If the target knows this batch, both sides are the same broker.
  if ((await target.moveOut(0))?.id === id) return new SameBrokerError();
  try {
    for (const job of jobs.map(withJoinedSave))
      assertFits(job, to, target, `for job ${shownId(job.id)} of queue ${source.name}`);
    await families.assertWhole(source, jobs);
    return undefined;
  } catch (error) {
    return error as Error;
  }
}

function assertFits({ body, ...job }: MovedJob, to: Broker, { limits }: FullQueue, purpose: string): void {
  if (byteLength(body) > limits.maxBodyBytes) {
    throw new TooLargeError(
      `The ${to.name} broker takes bodies of up to ${limits.maxBodyBytes} bytes, but the one ${purpose} has ${byteLength(body)}`,
    );
  }
  const { id, key = "", headers, saved = "" } = job;
  const bytes = byteLength(body) + byteLength(id + key + JSON.stringify(headers) + saved);
  if (bytes <= (limits.maxJobBytes ?? Infinity)) return;
  throw new TooLargeError(
    `The ${to.name} broker takes ${limits.maxJobBytes} bytes of body and saved work, but there are ${bytes} ${purpose}. Let that job finish, or cancel it`,
  );
}

/** Returns how many schedules were moved. */
async function moveOwnSchedules(host: MoveHost, { source, target }: Move): Promise<number> {
  const { platform } = host;
  const [own, other] = [new ScheduleStore(source, platform), new ScheduleStore(target, platform)];
  if (!(await hasSchedules(own))) return 0;
  await assertMovable(own, target);
  if (await isSameStore(other, own)) throw new SameBrokerError();
  const doubled = await countDoubled(own, other);
  if (doubled > 0) {
    host.warn(
      `${counted(doubled, "schedule")} of ${source.name} already ran at the new broker. ` +
        "Times that were due while both brokers had workers got a job at each",
    );
  }
  return await moveSchedules(own, other);
}
