/**
 * The class {@linkcode Schedules} that earlier releases taught.
 *
 * @module
 */
import { ScheduleManager, type SchedulesDeps } from "../schedules/manager.ts";
import { options, PORTS, validate } from "../util/validate.ts";

/** Lists and changes the schedules of all queues. */
export class Schedules extends ScheduleManager {
  /**
   * @throws {InvalidOptionError} when an option is unknown, missing or cannot be used.
   * @deprecated Use `jobs.schedules`.
   */
  constructor(deps: SchedulesDeps) {
    super(validate(options(PORTS), deps, "for schedules") as SchedulesDeps);
  }
}
