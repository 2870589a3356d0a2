/**
 * Lists and changes schedules that are stored as jobs. See `worker.ts`.
 *
 * @module
 */

import type { Broker, BrokerQueue, JobState, NewJob, PeekedJob } from "../../broker.ts";
import { readSchedule, SCHEDULE_HEADER, type StoredSchedule } from "../../define/schedule.ts";
import { notSupported } from "../../errors.ts";
import { storedId } from "../../names.ts";
import { supports } from "../../port/capabilities.ts";
import { type ScheduleDetails, scheduleDetailsOf } from "../../schedules/details.ts";
import { toDueJob } from "../../schedules/entry.ts";
import type { StorePlatform } from "../../schedules/store.ts";

/**
 * A worker looks at a schedule at least this often, in milliseconds. So old versions of it disappear soon.
 */
const LONGEST_DELAY_MS = 86_400_000;

/**
 * Returns the job that stands for a schedule until it is due.
 *
 * @param job has the body and the headers that its jobs get.
 * @param unique `"latest"` to replace the schedule that waits under this id.
 */
export function toScheduleJob(
  { id, body, headers }: Pick<NewJob, "id" | "body" | "headers">,
  schedule: StoredSchedule,
  now: number,
  unique: "untilStarted" | "latest",
): NewJob {
  const dueInMs = schedule.isPaused ? LONGEST_DELAY_MS : Math.max(0, schedule.at - now);
  return {
    id,
    body,
    headers: { ...headers, [SCHEDULE_HEADER]: JSON.stringify(schedule) },
    // Its jobs have a priority of their own. The schedule itself must not wait behind other jobs.
    priority: "high",
    delayMs: Math.ceil(Math.min(dueInMs, LONGEST_DELAY_MS)),
    dedupe: true,
    unique,
  };
}

/** @throws {NotSupportedError} if the broker cannot keep schedules. */
export function assertSchedules(broker: Pick<Broker, "name" | "capabilities">): void {
  if (!supports(broker, "followUps") || !supports(broker, "unique") || !supports(broker, "delay"))
    throw notSupported(broker, "schedules", "Enqueue the jobs from a cron, or use another broker");
}

/** The most jobs of a state that are searched for schedules. Schedules come first among the ready ones. */
const MAX_JOBS = 10_000;
/** Where to search. A schedule that was held at first is delayed again at the end. */
const PLACES = ["delayed", "ready", "held", "delayed"] as const satisfies readonly JobState[];

interface Found {
  readonly job: PeekedJob;
  readonly schedule: StoredSchedule;
}

/** Lists and changes the schedules of one queue. */
export class JobScheduleEditor {
  readonly #queue: BrokerQueue;
  readonly #platform: StorePlatform;
  readonly #inCode: ReadonlySet<string> | undefined;

  /**
   * @param queue is open.
   * @param inCode the names of the schedules that the worker's code declares, if it is known.
   * @throws {NotSupportedError} if the broker cannot keep schedules.
   */
  constructor(
    broker: Pick<Broker, "name" | "capabilities">,
    queue: BrokerQueue,
    platform: StorePlatform,
    inCode?: readonly string[],
  ) {
    assertSchedules(broker);
    this.#queue = queue;
    this.#platform = platform;
    this.#inCode = inCode && new Set(inCode);
  }

  /** Returns the schedules, sorted by name. Old versions are left out. */
  async list(): Promise<ScheduleDetails[]> {
    const found = (await findAll(this.#queue)).filter(({ schedule }) => schedule.endsAt === undefined);
    return newest(found).map(({ schedule }) =>
      scheduleDetailsOf(schedule, schedule.declaredAt !== undefined, this.#inCode),
    );
  }

  /** Enqueues no more jobs until it is resumed. Returns false if there is no such schedule. */
  pause(name: string): Promise<boolean> {
    return this.#change(name, ({ isResumed: _, ...schedule }) => ({ ...schedule, isPaused: true }));
  }

  /** Returns false if there is no such schedule. */
  resume(name: string): Promise<boolean> {
    const at = this.#platform.wallNow();
    return this.#change(name, ({ isPaused, ...schedule }) =>
      isPaused ? { ...schedule, at, isResumed: true } : schedule,
    );
  }

  /**
   * Enqueues its job now, even if it is paused. Returns the job's id, or undefined if there is no such
   * schedule.
   */
  async trigger(name: string): Promise<string | undefined> {
    const [found] = await this.#withBodies(newest(await this.#named(name)));
    if (found === undefined) return undefined;
    const id = this.#platform.randomId();
    const job = toDueJob({ ...found.job, ...found.schedule }, 0);
    await this.#queue.enqueue(id, [{ ...job, id, dedupe: false }]);
    return id;
  }

  /** Removes a schedule. Returns false if there is none. */
  async remove(name: string): Promise<boolean> {
    const found = await this.#named(name);
    for (const { job } of found) await cancel(this.#queue, job.id);
    return found.length > 0;
  }

  /** Changes the newest version, and ends the others. */
  async #change(name: string, change: (schedule: StoredSchedule) => StoredSchedule): Promise<boolean> {
    const found = await this.#named(name);
    const current = newest(found);
    const now = this.#platform.wallNow();
    const jobs = (await this.#withBodies(current)).map(({ job, schedule }) =>
      toScheduleJob(job, change(schedule), now, "latest"),
    );
    if (jobs.length > 0) await replace(this.#queue, this.#platform, jobs);
    for (const one of found) if (!current.includes(one)) await cancel(this.#queue, one.job.id);
    return jobs.length > 0;
  }

  /** Returns all versions of a schedule, without their bodies. */
  async #named(name: string): Promise<Found[]> {
    return (await findAll(this.#queue)).filter(({ schedule }) => schedule.name === storedId(name));
  }

  async #withBodies(found: readonly Found[]): Promise<Found[]> {
    const jobs = await Promise.all(found.map(({ job }) => this.#queue.find?.(job.id)));
    return jobs.flatMap(foundIn);
  }
}

/** Adds a schedule, or replaces the one that has its id. Nothing happens if that one is the same. */
export async function setScheduleJob(
  queue: BrokerQueue,
  platform: StorePlatform,
  job: NewJob,
): Promise<void> {
  const before = await queue.find?.(job.id);
  const isSame = before && readSchedule(before.headers)?.version === readSchedule(job.headers)?.version;
  if (!isSame) await replace(queue, platform, [{ ...job, unique: "latest" }]);
}

/**
 * Ends old schedules that have been replaced. If an old version is paused, the new one is paused too.
 *
 * @param added the schedules that a worker has just added.
 * @param isOld returns true for a schedule that this worker replaces.
 */
export async function replaceOld(
  queue: BrokerQueue,
  platform: StorePlatform,
  added: readonly NewJob[],
  isOld: (id: string, schedule: StoredSchedule) => boolean,
): Promise<void> {
  const found = await findAll(queue, ["delayed", "ready"]);
  const old = found.filter(({ job, schedule }) => isOld(job.id, schedule));
  const paused = newest(old).filter(({ schedule }) => schedule.isPaused);
  const names = paused.map(({ schedule }) => schedule.name);
  const now = platform.wallNow();
  const jobs = added.flatMap((job) => {
    const schedule = readSchedule(job.headers);
    if (schedule === undefined || !names.includes(schedule.name)) return [];
    return [toScheduleJob(job, { ...schedule, isPaused: true }, now, "latest")];
  });
  if (jobs.length > 0) await queue.enqueue(platform.randomId(), jobs);
  // A schedule that is ready may have a job that is due. The worker that claims it decides.
  for (const { job } of old) if (job.state === "delayed") await queue.cancel?.(job.id);
}

/** Puts schedules in the place of those with the same ids. */
async function replace(queue: BrokerQueue, platform: StorePlatform, jobs: readonly NewJob[]): Promise<void> {
  const enqueue = () => queue.enqueue(platform.randomId(), jobs);
  await enqueue();
  // Once a day, a worker claims a paused schedule and puts it back. That would undo this change. If a
  // worker has a copy, `find` returns that one.
  const active = jobs.filter(({ headers }) => !readSchedule(headers)?.isPaused);
  const found = await Promise.all(active.map(({ id }) => queue.find?.(id)));
  const paused = found.flatMap(foundIn).filter(({ schedule }) => schedule.isPaused);
  if (paused.length === 0) return;
  for (const { job } of paused) await cancel(queue, job.id);
  await enqueue();
}

/** Cancels all copies of a schedule. A worker cannot put a copy back after that. */
async function cancel(queue: BrokerQueue, id: string): Promise<void> {
  // A worker may ack one meanwhile, which adds the next occurrence.
  while ((await queue.cancel?.(id)) !== undefined);
}

/** Returns all versions of all schedules, sorted by name and without their bodies. */
async function findAll(queue: BrokerQueue, places: readonly JobState[] = PLACES): Promise<Found[]> {
  const found = new Map<string, Found>();
  for (const state of places) {
    const jobs = (await queue.peek?.(state, MAX_JOBS, { withBodies: false })) ?? [];
    for (const one of jobs.flatMap(foundIn)) found.set(one.job.id, one);
  }
  return [...found.values()].sort((a, b) => (a.schedule.name < b.schedule.name ? -1 : 1));
}

/**
 * Returns the newest version of each schedule. One that was created at run time has a single version. It is a
 * schedule of its own if a worker declares another one with its name.
 */
function newest(found: readonly Found[]): Found[] {
  const newestAt = new Map<string, number>();
  for (const { name, declaredAt = 0 } of found.map(({ schedule }) => schedule))
    newestAt.set(name, Math.max(newestAt.get(name) ?? 0, declaredAt));
  return found.filter(
    ({ schedule: { name, declaredAt } }) => declaredAt === undefined || declaredAt === newestAt.get(name),
  );
}

function foundIn(job: PeekedJob | undefined): Found[] {
  const schedule = job && readSchedule(job.headers);
  return job === undefined || schedule === undefined ? [] : [{ job, schedule }];
}
