/**
 * Schedules on adapters that have follow-ups but no records, as others wrote them for an earlier release.
 *
 * A schedule is then a delayed job, whose header says when it is due. A worker that claims it calls no
 * handler. Its ack adds the due job and the next occurrence of the schedule.
 *
 * @module
 */
import type { Delivery, FollowUp, NewJob, Verdict } from "../../broker.ts";
import type { QueueRef } from "../../define/enqueue_options.ts";
import {
  readSchedule,
  type ScheduleContext,
  type StoredSchedule,
  type TakeSchedule,
  type WorkerSchedules,
} from "../../define/schedule.ts";
import { NotSupportedError } from "../../errors.ts";
import { shownId } from "../../names.ts";
import { advance } from "../../schedules/advance.ts";
import { type ScheduleTemplate, toDueJob } from "../../schedules/entry.ts";
import { timesOf } from "../../schedules/times.ts";
import { ignoreRejection, withDeadline } from "../../util/async.ts";
import { assertSchedules, replaceOld, toScheduleJob } from "./editor.ts";

/**
 * A schedule that is no longer declared enqueues no more jobs, but stays for this time, in milliseconds.
 * After a rollback, a worker that declares it carries it on.
 */
const ENDING_MS = 600_000;
/** The most jobs, and characters of their bodies and headers, that one ack adds. The next ack continues. */
const MAX_JOBS = 1_000;
const MAX_LENGTH = 250_000;

/**
 * Returns the delayed job that stands for a schedule in its queue.
 *
 * @param declaredAt when a worker declared it, in Unix milliseconds. Undefined if it is created at run time.
 */
export function toStoredJob(template: ScheduleTemplate, now: number, declaredAt?: number): NewJob {
  const { body, headers, skipsOverlap, ...stored } = template;
  const { name, version } = stored;
  const option = skipsOverlap ? "overlap" : (stored.start ?? stored.end) !== undefined && "start or end";
  if (option)
    throw new NotSupportedError(
      `The option ${option} of schedule ${shownId(name)} needs a broker with records`,
    );
  // The last colon keeps a name with colons apart from another name with its version.
  const end = declaredAt === undefined ? "" : version;
  const id = end !== "" || name.includes(":") ? `schedule:${name}:${end}` : `schedule:${name}`;
  return toScheduleJob(
    { id, body, headers },
    { ...stored, declaredAt, at: timesOf(stored).next(now) },
    now,
    "untilStarted",
  );
}

/** Adds the schedules of a queue, and replaces their old versions. */
export async function startAsJobs(
  templates: readonly ScheduleTemplate[],
  ...[queue, opened, context, requestTimeoutMs]: Parameters<WorkerSchedules["start"]>
): Promise<TakeSchedule> {
  const { broker, platform } = context;
  assertSchedules(broker);
  const startedAt = platform.wallNow();
  const jobs = templates.map((template) => toStoredJob(template, startedAt, startedAt));
  const ids = new Set(jobs.map(({ id }) => id));
  const isOld = (id: string, { declaredAt }: StoredSchedule) =>
    declaredAt !== undefined && declaredAt < startedAt && !ids.has(id);
  if (opened !== undefined && jobs.length > 0) {
    // The broker leaves out schedules that exist.
    const adding = opened.enqueue(platform.randomId(), jobs);
    const results = await withDeadline(platform, requestTimeoutMs, broker.name, "enqueue", adding);
    const added = jobs.filter((_, index) => results[index]?.duplicate === false);
    if (added.length > 0) {
      const replacing = replaceOld(opened, platform, added, isOld);
      await withDeadline(platform, requestTimeoutMs * 4, broker.name, "peek", replacing);
    }
  }
  return (delivery) => take(delivery, { queue, context, isOld, startedAt });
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
    ignoreRejection(context.log?.("info", message, { queue: queue.name, schedule: shownId(schedule.name) }));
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
  const most = Math.max(1, Math.min(MAX_JOBS, Math.floor(MAX_LENGTH / length)));
  const { runs, next } = advance(schedule, now, most);
  const jobs = runs.map((at) => toDueJob({ ...delivery, ...schedule }, at));
  if (next !== undefined) {
    // Another copy may have been added since the claim. Usually it is an edit, and stays. But a worker that
    // starts adds a fresh copy, which must end neither a pause nor the missed runs that are left.
    const isKept = next.isPaused || next.at <= now;
    jobs.push(toScheduleJob(delivery, next, now, isKept ? "latest" : "untilStarted"));
  }
  return ack(jobs);
}
