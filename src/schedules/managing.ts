/**
 * Reaches the code for schedules through the option `schedules`, so only apps with that option bundle it.
 *
 * @module
 */

import type { Broker } from "../broker.ts";
import type { QueueName, QueueRef } from "../define/enqueue_options.ts";
import type { Pattern, WorkerSchedules } from "../define/schedule.ts";
import { NotSupportedError } from "../errors.ts";
import type { LogSink } from "../log.ts";
import type { Platform } from "../platform.ts";
import { invalid } from "../util/validate.ts";
import type { ScheduleDetails } from "./details.ts";
import type { Schedule } from "./options.ts";

type Ports = { readonly broker: Broker; readonly platform: Platform; readonly log?: LogSink | undefined };

/** Schedules at run time. `pause`, `resume` and `remove` return false if there is none of that name. */
export interface ScheduleMethods
  extends Record<"pause" | "resume" | "remove", (queue: QueueName, name: string) => Promise<boolean>> {
  /** Creates a schedule, or changes the one with its name. */
  set(schedule: Schedule): Promise<void>;
  list(queue: QueueName): Promise<readonly ScheduleDetails[]>;
  /** Enqueues its job now, and returns that job's id. */
  trigger(queue: QueueName, name: string): Promise<string | undefined>;
}

export interface ManagingSchedules extends WorkerSchedules {
  manage(ports: Ports): ScheduleMethods;
  /** Returns a queue's schedules as the code declares them. */
  declaredFor(queue: string): readonly Schedule[];
  /** Returns the schedules of an app that was loaded at this time, in Unix milliseconds. */
  loadedAt(now: number): WorkerSchedules;
  /** Checks and stores a schedule that came as JSON. Its other fields are options. */
  setFrom(
    ports: Ports,
    queue: QueueRef,
    name: string,
    json: Pattern & { readonly body: unknown },
  ): Promise<void>;
}

export function managing(option: WorkerSchedules | undefined): ManagingSchedules {
  if (option !== undefined && "manage" in option) return option as ManagingSchedules;
  throw new NotSupportedError("These jobs would run no schedule. Pass schedules: schedules() to createJobs");
}

/** The forms of the option `schedules`. */
export type SchedulesOption = readonly Schedule[] | WorkerSchedules;

/** @internal Each result of `cron` and `every` carries the function `schedules` under this key. */
export const COMBINE: unique symbol = Symbol.for("eddy.schedules");

/**
 * Returns the schedules of an app that is being loaded, and an invalid option as it is.
 *
 * @param now Unix milliseconds.
 */
export function resolveSchedules(
  option: SchedulesOption | undefined,
  now: number,
): WorkerSchedules | undefined {
  const all = (Array.isArray(option) ? combine(option) : option) as ManagingSchedules | undefined;
  return all?.loadedAt?.(now) ?? all;
}

/** Returns `schedules(...list)`. */
function combine(
  option: readonly { readonly [COMBINE]?: (...all: unknown[]) => WorkerSchedules }[],
): WorkerSchedules {
  const wrong = option.findIndex((entry) => entry?.[COMBINE] === undefined);
  if (wrong >= 0)
    throw invalid(`schedules[${wrong}]`, option[wrong], "for createJobs", "expected cron(…) or every(…)");
  const schedules = option[0]?.[COMBINE];
  if (schedules !== undefined) return schedules(...option);
  // Without the code, stored schedules would neither run nor be removed.
  throw invalid(
    "schedules",
    option,
    "for createJobs",
    "it is empty. Write schedules() or schedules(...list)",
  );
}
