/**
 * Connects the consumer of a queue with the keeper of its schedules.
 *
 * @module
 */
import type { RecordSummary } from "../broker.ts";
import { isSchedule, type ScheduleHost } from "../define/schedule.ts";
import { ignoreRejection } from "../util/async.ts";
import { type HandlerRunnerDeps, UNKNOWN_SCHEDULE } from "./handlers.ts";
import type { HeldJob } from "./records.ts";
import { AT_ONCE, NEVER } from "./state.ts";

/** How often a worker without schedules logs that one is due, in milliseconds. */
const LOG_EVERY_MS = 60_000;

export class ScheduleLink implements ScheduleHost {
  readonly #deps: HandlerRunnerDeps;
  #logAt = AT_ONCE;

  constructor(deps: HandlerRunnerDeps) {
    this.#deps = deps;
  }

  /** Returns true if the job is a schedule of an earlier release. The keeper then gives it its verdict. */
  adopts(job: HeldJob): boolean {
    const { state, platform } = this.#deps;
    if (state.schedules === undefined || !isSchedule(job.delivery)) return false;
    state.taken -= 1;
    state.schedules.adopt(job.delivery, (verdict) => {
      if (job.lease.isLost) state.forgetJob(job);
      else state.addVerdict(job, verdict, platform.now());
    });
    return true;
  }

  /** Call after each claim. Returns in how many milliseconds the schedules need another one. */
  claimed(records: RecordSummary | undefined, now: number): number {
    const { state, context } = this.#deps;
    if (state.schedules !== undefined) return state.schedules.claimed(records, this);
    if (records?.dueInMs === 0 && now >= this.#logAt) {
      this.#logAt = now + LOG_EVERY_MS;
      ignoreRejection(context.log?.("error", UNKNOWN_SCHEDULE, { queue: state.name }));
    }
    return NEVER;
  }

  isStopping(): boolean {
    const { worker, isRefused } = this.#deps.state;
    return worker.phase !== "running" || isRefused;
  }

  hasJobs(): boolean {
    return this.#deps.state.heldCount > 0;
  }

  isFull(): boolean {
    return this.#deps.state.freeSlots === 0;
  }

  failed(error: Error, retryInMs: number | undefined): void {
    const { events, state } = this.#deps;
    events.emit({ type: "brokerError", queue: state.name, verb: "schedules", error, retryInMs });
  }

  done(): void {
    const { state, changed } = this.#deps;
    state.worker.pollAgain(state.name);
    changed();
  }
}
