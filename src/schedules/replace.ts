/**
 * Decides where a schedule goes on after a change. Pure.
 *
 * @module
 */

import { LATE_MS } from "./advance.ts";
import { hasSameTimes, type ScheduleEntry, type ScheduleTemplate } from "./entry.ts";
import { timesOf } from "./times.ts";

/** A version that returns within this time makes up for the times that it missed, in milliseconds. */
const INTERRUPTION_MS = 3_600_000;

/**
 * Returns the new version of a schedule. It inherits the old one's pause, and the runs that are due.
 *
 * @param isReturning True if this version had the queue before, and another one interrupted it.
 */
export function replace(
  old: ScheduleEntry | undefined,
  given: ScheduleTemplate & Pick<ScheduleEntry, "isDeclared">,
  now: number,
  isReturning = false,
): ScheduleEntry {
  const template = { ...given, start: startOf(given, old, now) };
  // `start: new Date()` has just passed, and is meant as the first time.
  const since = template.start !== undefined && template.start > now - LATE_MS ? template.start - 1 : now;
  if (old === undefined) return { ...template, at: timesOf(template).next(since) };
  const { last, isPaused, wasJob, moved, changedAt, earlier, every, cron, timeZone, start, end } = old;
  const kept = {
    ...template,
    last,
    isPaused,
    wasJob,
    moved,
    hasNamesake: old.hasNamesake,
    triggeredAt: old.triggeredAt,
  };
  const at = old.isResumed ? timesOf(old).next(old.at) : old.at;
  const resumes = isReturning && changedAt !== undefined && now - changedAt <= INTERRUPTION_MS;
  if (hasSameTimes(old, template) && (resumes || !old.isRemoved)) return { ...kept, at, changedAt, earlier };

  const isOwed =
    !old.isRemoved && at <= Math.min(now, template.end ?? now) && (!resumes || earlier !== undefined);
  if (isOwed)
    return {
      ...kept,
      at,
      changedAt: now,
      earlier: earlier ?? { every, cron, timeZone, start, end, until: Math.min(now, template.end ?? now) },
    };
  const from = Math.max(resumes ? changedAt : since, last ?? 0);
  return { ...kept, at: timesOf(template).next(from), changedAt: now };
}

/** If each process brings its own start, the first one stays. A process that comes late starts now. */
function startOf(
  { start, startsNow }: ScheduleTemplate,
  old: ScheduleEntry | undefined,
  now: number,
): number | undefined {
  if (start === undefined || !startsNow) return start;
  return Math.min(old?.start ?? Infinity, start > now - LATE_MS ? start : Math.floor(now));
}
