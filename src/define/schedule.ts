/**
 * Schedules as the core sees them. `eddy/schedules` implements them, so that workers without schedules do not
 * load it.
 *
 * A schedule is a delayed job in the queue that its jobs go to. Its header `eddy-schedule` says when it is
 * due. A worker that claims it calls no handler. It acks the schedule, and the broker adds the due job and
 * the next occurrence of the schedule in the same step. So a crash neither loses nor repeats anything, and no
 * worker has to lead the others.
 *
 * @module
 */
import type { Broker, BrokerQueue, Delivery, Priority, Verdict } from "../broker.ts";
import type { Platform } from "../platform.ts";
import type { QueueRef } from "./enqueue_options.ts";
import type { LogSink } from "./log.ts";

/** The header of a schedule. Its value is a {@linkcode StoredSchedule} as JSON. */
export const SCHEDULE_HEADER = "eddy-schedule";

/** Decides about runs that were due more than a minute ago, because no worker was there. */
export type MissedRuns = "skip" | "once" | "all";

/** A schedule as the broker keeps it. Times are Unix milliseconds. */
export interface StoredSchedule {
  readonly name: string;
  /** The interval, such as `"5m"`. Either this or `cron` is set. */
  readonly every?: string | undefined;
  readonly cron?: string | undefined;
  readonly timeZone?: string | undefined;
  readonly missed: MissedRuns;
  /** When its next job is due. */
  readonly at: number;
  /** True if `at` is when the schedule was resumed. A worker then finds out when the next job is due. */
  readonly isResumed?: true | undefined;
  readonly isPaused?: true | undefined;
  /** When its last job was due. */
  readonly last?: number | undefined;
  /** When a worker declared it. Undefined if it was created at run time. */
  readonly declaredAt?: number | undefined;
  /** When the schedule is deleted. Set if the worker that claimed it last no longer declares it. */
  readonly endsAt?: number | undefined;
  /** Differs between two schedules with the same name. */
  readonly version: string;
  /** Options of its jobs. Their headers are those of the schedule. */
  readonly priority: Priority;
  readonly key?: string | undefined;
}

/** The schedules of a worker, as `schedules(…)` returns them. */
export interface WorkerSchedules {
  /** The queues that they enqueue to. */
  readonly queues: readonly string[];
  /** Returns the names of a queue's schedules. */
  namesOf(queue: string): readonly string[];
  /** Returns a short text that changes with the schedules of a queue. Makes no request. */
  digestOf(queue: string, context: ScheduleContext): Promise<string>;
  /**
   * Adds those of a queue, unless they are there. Takes one request, or none if the queue has no schedules.
   * After a change in the code, a few more replace the old schedules. They stay paused.
   *
   * @param opened is the queue, after `open`. Undefined if its schedules were added before.
   */
  start(
    queue: QueueRef,
    opened: BrokerQueue | undefined,
    context: ScheduleContext,
    requestTimeoutMs: number,
  ): Promise<TakeSchedule>;
}

/** Carries out a schedule that a worker has claimed. Returns the verdict for it. */
export type TakeSchedule = (delivery: Delivery) => Verdict;

export interface ScheduleContext {
  readonly broker: Pick<Broker, "name" | "capabilities">;
  readonly platform: Platform;
  readonly log?: LogSink | undefined;
}

/** Returns the schedule that a job stands for, or undefined if it is an ordinary job. */
export function readSchedule(headers: Readonly<Record<string, string>>): StoredSchedule | undefined {
  const text = headers[SCHEDULE_HEADER];
  return text === undefined ? undefined : (JSON.parse(text) as StoredSchedule);
}

/** True if a job is a schedule. */
export function isSchedule({ headers }: Pick<Delivery, "headers">): boolean {
  return headers[SCHEDULE_HEADER] !== undefined;
}
