/**
 * Connects the consumer of a queue with the keeper of its schedules and other records.
 *
 * @module
 */
import {
  type Broker,
  type PeekedJob,
  type QueueRecord,
  type RecordQueue,
  type RecordSummary,
  supports,
} from "../broker.ts";
import { isSchedule, type ScheduleHost, type ScheduleKeeper } from "../define/schedule.ts";
import { TRIM_RECORD, trimDead } from "../job/dead_letters.ts";
import type { HeldJob } from "../loop/records.ts";
import { NEVER } from "../loop/state.ts";
import { hasRate } from "../port/rules.ts";
import type { Send } from "../util/async.ts";
import { deleteDeadLetter, REQUESTS_PER_RUN } from "../workflow/list/removal.ts";
import type { HandlerRunnerDeps } from "./handlers.ts";

export class ScheduleLink implements ScheduleHost {
  readonly #deps: HandlerRunnerDeps;
  readonly #keeper: ScheduleKeeper | undefined;
  /** True until the queue's record of `keepDead` was compared with that option. */
  #mayLackTrim: boolean;
  readonly keepDoneMs: number | undefined;

  constructor(deps: HandlerRunnerDeps, keeper: ScheduleKeeper | undefined) {
    this.#keeper = keeper;
    this.#deps = deps;
    this.#mayLackTrim = deps.context.options.keepDead !== undefined;
    this.keepDoneMs = deps.context.options.keepDone?.forMs;
  }

  /** Returns true if the job is a schedule of an earlier release. The keeper then gives it its verdict. */
  adopts(job: HeldJob): boolean {
    const { state, platform } = this.#deps;
    if (this.#keeper?.adopt === undefined || !isSchedule(job.delivery)) return false;
    state.taken -= 1;
    this.#keeper.adopt(job.delivery, (verdict) => {
      if (job.lease.isLost) state.forgetJob(job);
      else state.addVerdict(job, verdict, platform.now());
    });
    return true;
  }

  /** Call after each claim. Returns in how many milliseconds the schedules need another one. */
  claimed(records: RecordSummary | undefined): number {
    const { state, context } = this.#deps;
    // A drain spares that request if the record may exist.
    const looks = this.#mayLackTrim && (!state.worker.isDrain || records?.dueInMs === undefined);
    const inMs =
      this.#keeper?.claimed(looks ? { version: undefined, ...records, dueInMs: 0 } : records, this) ?? NEVER;
    // Under a rate, a record stands for a run's deadline, which cannot wait for the next poll.
    const hasAlarms = context.isWorkflow && hasRate(state.options.settings.rules);
    return hasAlarms ? Math.min(inMs, records?.dueInMs || NEVER) : inMs;
  }

  async trimDead(queue: RecordQueue, send: Send, records: readonly QueueRecord[]): Promise<void> {
    const due = records.find(({ name }) => name === TRIM_RECORD);
    if (due === undefined && !this.#mayLackTrim) return;
    const { platform, context } = this.#deps;
    const target = { broker: context.broker as Broker, queue, platform, isWorkflow: context.isWorkflow };
    const remove = (job: PeekedJob): Promise<void> =>
      send("writeRecords", () => deleteDeadLetter(target, job), context.isWorkflow ? REQUESTS_PER_RUN : 1);
    const isAtomic = supports(context.broker, "atomic");
    await trimDead(
      { queue, send, keepDead: context.options.keepDead, isAtomic, now: platform.wallNow(), remove },
      due,
    );
    this.#mayLackTrim = false;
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
