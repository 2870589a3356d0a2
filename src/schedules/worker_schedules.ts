/**
 * The schedules that a worker declares, and what it does with a schedule that is due.
 *
 * @module
 */
import type { Delivery, FollowUp, NewJob, Verdict } from "../broker.ts";
import type { QueueRef } from "../define/enqueue_options.ts";
import {
  readSchedule,
  type ScheduleContext,
  type StoredSchedule,
  type WorkerSchedules,
} from "../define/schedule.ts";
import { ignoreRejection, withDeadline } from "../util/async.ts";
import { invalid } from "../util/validate.ts";
import { advance } from "./advance.ts";
import { hashOf, type Schedule, toStoredJob } from "./declare.ts";
import { assertSchedules, ScheduleEditor, toDueJob, toScheduleJob } from "./editor.ts";
import { timesOf } from "./times.ts";

/**
 * A schedule that is no longer declared enqueues no more jobs, but stays for this time, in milliseconds.
 * After a rollback, a worker that declares it carries it on.
 */
const ENDING_MS = 600_000;
/** The most jobs, and characters of their bodies and headers, that one ack adds. The next ack continues. */
const MOST_JOBS = 1_000;
const MOST_LENGTH = 250_000;

/**
 * Gives schedules to a worker. Without arguments, the worker only carries out those that were created at run
 * time.
 *
 * @example
 * ```ts
 * export default defineWorker({
 *   queues: [feeds.handle(refresh)],
 *   schedules: schedules(every("refresh-feeds", "5m", feeds, {})),
 * });
 * ```
 *
 * @throws {InvalidOptionError} when two schedules of a queue have the same name.
 */
export function schedules(...all: readonly Schedule[]): WorkerSchedules {
  const names = all.map(({ name, queue }) => `${name} of queue ${queue.name}`);
  const twice = names.find((name, at) => names.indexOf(name) < at);
  if (twice !== undefined) {
    throw invalid("schedules", all, "for the worker", `${twice} is given twice. Use another name`);
  }
  return Object.freeze<WorkerSchedules>({
    queues: [...new Set(all.map(({ queue }) => queue.name))],
    namesOf: (queue) => all.filter((one) => one.queue.name === queue).map(({ name }) => name),
    async digestOf(queue, context) {
      const own = all.filter((schedule) => schedule.queue.name === queue);
      const jobs = await Promise.all(own.map((schedule) => toStoredJob(context, schedule, 0)));
      return hashOf(jobs.map(({ id }) => id).join());
    },
    async start(queue, opened, context, requestTimeoutMs) {
      const { broker, platform } = context;
      assertSchedules(broker);
      const startedAt = platform.wallNow();
      const own = all.filter((schedule) => schedule.queue.name === queue.name);
      const jobs = await Promise.all(own.map((schedule) => toStoredJob(context, schedule, startedAt)));
      const ids = new Set(jobs.map(({ id }) => id));
      const isOld = (id: string, { declaredAt }: StoredSchedule) =>
        declaredAt !== undefined && declaredAt < startedAt && !ids.has(id);
      if (opened !== undefined && jobs.length > 0) {
        // The broker leaves out schedules that exist.
        const adding = opened.enqueue(platform.randomId(), jobs);
        const results = await withDeadline(platform, requestTimeoutMs, broker.name, "enqueue", adding);
        const added = jobs.filter((_, index) => results[index]?.duplicate === false);
        if (added.length > 0) {
          const replacing = new ScheduleEditor(broker, opened, platform).replaceOld(added, isOld);
          await withDeadline(platform, requestTimeoutMs * 4, broker.name, "peek", replacing);
        }
      }
      return (delivery) => take(delivery, { queue, context, isOld, startedAt });
    },
  });
}

interface Taking {
  readonly queue: QueueRef;
  readonly context: ScheduleContext;
  /**
   * True for a schedule that a worker declared before this one started, and that this one does not declare. A
   * worker that started later knows better which schedules there are.
   */
  readonly isOld: (id: string, schedule: StoredSchedule) => boolean;
  /** When the worker started, in Unix milliseconds. */
  readonly startedAt: number;
}

/** Returns an ack that enqueues the due jobs and the next occurrence of the schedule. */
function take(delivery: Delivery, { queue, context, isOld, startedAt }: Taking): Verdict {
  const { name, dedupeWindowMs } = queue;
  const ack = (jobs: readonly NewJob[]): Verdict => ({
    kind: "ack",
    enqueue: jobs.map((job): FollowUp => ({ queue: name, job, dedupeWindowMs })),
  });
  let schedule = readSchedule(delivery.headers) as StoredSchedule;
  const now = context.platform.wallNow();
  const log = (message: string) =>
    ignoreRejection(context.log?.("info", message, { queue: queue.name, schedule: schedule.name }));
  if (isOld(delivery.id, schedule)) {
    if (schedule.endsAt === undefined) log("The schedule ends, because the worker no longer declares it");
    const { endsAt = now + ENDING_MS } = schedule;
    if (now >= endsAt) return ack([]);
    const at = timesOf(schedule).next(now);
    return ack([toScheduleJob(delivery, { ...schedule, at, endsAt }, now, "untilStarted")]);
  }
  if (schedule.declaredAt !== undefined && schedule.declaredAt < startedAt) {
    schedule = { ...schedule, declaredAt: startedAt, endsAt: undefined };
  }
  const length = delivery.body.length + JSON.stringify(delivery.headers).length;
  const most = Math.max(1, Math.min(MOST_JOBS, Math.floor(MOST_LENGTH / length)));
  const { runs, next } = advance(schedule, now, most);
  const jobs = runs.map((at) => toDueJob(delivery, schedule, at));
  if (next !== undefined) {
    // Another copy may have been added since the claim. Usually it is an edit, and stays. But a worker that
    // starts adds a fresh copy, which must end neither a pause nor the missed runs that are left.
    const isKept = next.isPaused || next.at <= now;
    jobs.push(toScheduleJob(delivery, next, now, isKept ? "latest" : "untilStarted"));
  }
  return ack(jobs);
}
