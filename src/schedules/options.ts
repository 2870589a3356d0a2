/**
 * A schedule as code declares it.
 *
 * @module
 */
import type { EnqueueOptions, QueueRef } from "../define/enqueue_options.ts";
import type { MissedRuns, Pattern } from "../define/schedule.ts";

/** Options of a schedule, and of the jobs that it enqueues. */
export interface ScheduleOptions extends Pick<EnqueueOptions, "priority" | "key" | "headers" | "expires"> {
  /**
   * Decides about runs that were due more than a minute ago, because no worker was there:
   *
   * - `"once"`: one job makes up for all of them. This is the default.
   * - `"all"`: each of them gets its job.
   * - `"skip"`: they are left out.
   */
  readonly missed?: MissedRuns | undefined;
  /** `"skip"` leaves out a run while the last one's job waits, runs or is retried. Default `"allow"`. */
  readonly overlap?: "allow" | "skip" | undefined;
  /**
   * No job is due before this time. An interval counts from it. In `createJobs`, `new Date()` counts only
   * once, so a later process keeps the interval.
   */
  readonly start?: Date | undefined;
  /** No job is due after this time. The schedule is removed after its last job. */
  readonly end?: Date | undefined;
}

export interface CronOptions extends ScheduleOptions {
  /** The time zone of the cron expression, such as `"Europe/Berlin"`. Default `"UTC"`. */
  readonly timeZone?: string | undefined;
}

/** A schedule, as `every` and `cron` return it. */
export interface Schedule extends Pattern, Pick<ScheduleOptions, "overlap"> {
  readonly name: string;
  readonly queue: QueueRef;
  readonly body: unknown;
  readonly missed: MissedRuns;
  readonly job: Omit<ScheduleOptions, "missed" | "overlap" | "start" | "end">;
  /** @internal True if `start` is when the app was loaded, so that it differs in each process. */
  readonly startsNow?: true | undefined;
}
