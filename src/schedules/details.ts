import type { StoredSchedule } from "../define/schedule.ts";
import { shownId } from "../names.ts";

/** A schedule as it is in its queue. Times are Unix milliseconds. */
export interface ScheduleDetails
  extends Pick<StoredSchedule, "every" | "cron" | "timeZone" | "start" | "end" | "missed"> {
  readonly name: string;
  /** Set if it leaves out a run while the last one is unfinished. */
  readonly overlap?: "skip";
  readonly paused: boolean;
  /** When its next job is due. Unknown while it is paused, and for a moment after that. */
  readonly nextAt?: number | undefined;
  /** When its last job was due, or was triggered. */
  readonly lastAt?: number | undefined;
  /** True if a worker declares it. Otherwise it was created at run time. */
  readonly declared: boolean;
  /**
   * True if the worker's code no longer declares it. It ends when that worker starts. Unset if the code
   * is not known.
   */
  readonly removed?: true;
}

/** @param inCode the names of the schedules that the worker's code declares, if it is known. */
export function scheduleDetailsOf(
  schedule: StoredSchedule & { readonly triggeredAt?: number | undefined },
  declared: boolean,
  inCode: ReadonlySet<string> | undefined,
): ScheduleDetails {
  const name = shownId(schedule.name);
  const { every, cron, timeZone, start, end, missed, at, last, isPaused = false, isResumed } = schedule;
  return {
    name,
    every,
    cron,
    timeZone,
    ...(start !== undefined && { start }),
    ...(end !== undefined && { end }),
    missed,
    ...("skipsOverlap" in schedule && schedule.skipsOverlap === true && { overlap: "skip" as const }),
    paused: isPaused,
    nextAt: isPaused || isResumed ? undefined : at,
    lastAt: (schedule.triggeredAt ?? 0) > (last ?? 0) ? schedule.triggeredAt : last,
    declared,
    ...(declared && inCode?.has(name) === false && { removed: true }),
  };
}
