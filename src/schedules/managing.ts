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
