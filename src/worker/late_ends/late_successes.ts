/**
 * Remembers the successes whose lease was lost before the broker had their ack.
 *
 * - If such a job is delivered to this worker again, it gets that ack under the new lease, and does not run.
 * - If it becomes a dead letter elsewhere, that is deleted, provided that the ack would have done no more.
 * - Otherwise, and if the broker cannot tell, `onError` is called.
 *
 * A job that waits or runs elsewhere is never changed. So its key keeps its order.
 *
 * @module
 */
import { type Delivery, type JobState, offers, type Verdict } from "../../broker.ts";
import { namedError } from "../../define/on_error.ts";
import { attemptOf, hasWaited } from "../../job/saved.ts";
import { FIRST_RENEWAL_SHARE } from "../../loop/lease_times.ts";
import type { HeldJob } from "../../loop/records.ts";
import { shownId } from "../../names.ts";
import { onTime } from "../verdicts.ts";
import { type ErrandDeps, type Errands, isSameJob } from "./errands.ts";

/** A success is looked up at once, and then after these numbers of leases. After that it is forgotten. */
const GAPS_IN_LEASES = [1, 1, 2, 4, 8];
const NOT_DONE: readonly JobState[] = ["ready", "delayed", "held", "dead"];

interface LateSuccess {
  readonly job: HeldJob;
  readonly ack: Verdict;
  /** True if the job may use up its attempts without failing. Other jobs just run again. */
  readonly isAtRisk: boolean;
  isReported: boolean;
}

export class LateSuccesses {
  readonly #deps: ErrandDeps;
  readonly #errands: Errands;
  readonly #byId = new Map<string, LateSuccess>();

  constructor(deps: ErrandDeps, errands: Errands) {
    this.#deps = deps;
    this.#errands = errands;
  }

  /** Call when a job is lost, and again if its handler succeeds after that. */
  lost(job: HeldJob): void {
    const { context } = this.#deps;
    const { ack, delivery } = job;
    if (job.isCancelled) return;
    job.ack = undefined;
    if (context.isWorkflow) {
      // Another worker may have added to the run's journal, so nothing of this delivery can be stored.
      if (job.isStarted && !job.isOver && this.#wasBlocked(job))
        this.#report(
          job,
          `Run ${shownId(delivery.id)} lost its lease, so steps that succeeded may repeat or fail`,
        );
      return;
    }
    if (ack === undefined) return;
    const isAtRisk = this.#wasBlocked(job) || attemptOf(delivery) >= context.options.maxAttempts;
    const success = { job, ack, isAtRisk, isReported: false };
    if (this.#errands.isClosed) return this.#cannotTell(success);
    const earlier = this.#byId.get(delivery.id);
    if (earlier !== undefined) this.#cannotTell(earlier);
    this.#byId.set(delivery.id, success);
    this.#errands.after(0, () => this.#follow(success, GAPS_IN_LEASES));
  }

  /** Returns the ack of an earlier delivery of this job, if its handler succeeded here. */
  takeAck(delivery: Delivery): Verdict | undefined {
    const success = this.#byId.size > 0 ? this.#byId.get(delivery.id) : undefined;
    if (success === undefined) return undefined;
    const { job, ack } = success;
    // A redrive starts the count again, and asks for another attempt. A wait has sent follow-ups itself.
    if (delivery.attempt <= job.delivery.attempt || hasWaited(delivery)) return undefined;
    if (!isSameJob(job.delivery, delivery)) return undefined;
    this.#byId.delete(delivery.id);
    return ack.enqueue ? { ...ack, enqueue: onTime(ack.enqueue, this.#deps.platform.wallNow()) } : ack;
  }

  close(): void {
    for (const success of this.#byId.values()) this.#cannotTell(success);
    this.#byId.clear();
  }

  /** Looks the job up until it has ended. */
  async #follow(success: LateSuccess, [gap, ...gaps]: readonly number[]): Promise<void> {
    const { id } = success.job.delivery;
    const isOpen = (): boolean => this.#byId.get(id) === success;
    if (!isOpen()) return;
    const found = success.isAtRisk ? await this.#lookUp(success).catch(() => "unknown") : "unfinished";
    if (!isOpen()) return;
    // One lookup may fail by chance, and the job may still come back.
    const isFirst = gaps.length === GAPS_IN_LEASES.length - 1;
    if (found === "unknown" ? !isFirst : found === "unfinished" && gap === undefined)
      this.#cannotTell(success);
    if (found === "ended" || gap === undefined) this.#byId.delete(id);
    else this.#errands.after(gap * this.#deps.state.limits.leaseMs, () => this.#follow(success, gaps));
  }

  /** Finds out what has become of the job, and deletes or reports its dead letter. */
  async #lookUp({ job, ack }: LateSuccess): Promise<"ended" | "unfinished" | "unknown"> {
    const { queue, context } = this.#deps;
    const { id } = job.delivery;
    if (!offers(queue, "find")) return "unknown";
    const found = await this.#errands.send("find", () => queue.find(id, NOT_DONE));
    if (found === undefined) return "ended";
    // This job may hide ours. Of several dead letters, `find` and `deleteDead` both take the oldest.
    if (!isSameJob(job.delivery, found)) return "unknown";
    if (found.state !== "dead") return "unfinished";
    // Follow-ups, a result, a group and a parent need a lease. A failure job cannot be taken back.
    const owesMore = Object.keys(ack).length > 1 || context.options.onFailure !== undefined;
    if (!owesMore && offers(queue, "deleteDead"))
      await this.#errands.send("deleteDead", () => queue.deleteDead(id));
    else this.#report(job, `${succeeded(job)}, and the job is a dead letter. A redrive runs it again`, true);
    return "ended";
  }

  #cannotTell(success: LateSuccess): void {
    if (!success.isAtRisk || success.isReported) return;
    success.isReported = true;
    this.#report(success.job, `${succeeded(success.job)}. The job may run again, or become a dead letter`);
  }

  #wasBlocked({ lease }: HeldJob): boolean {
    return lease.blockedMs >= this.#deps.state.limits.leaseMs * FIRST_RENEWAL_SHARE;
  }

  #report(job: HeldJob, what: string, isFinal = false): void {
    const { delivery, lease } = job;
    // A block may begin just before a renewal, and its first second may go unnoticed.
    const leaseSeconds = 2 * (Math.ceil(lease.blockedMs / 1_000) + 1);
    const blocked = `The event loop was blocked for about ${Math.round(lease.blockedMs / 100) / 10} s`;
    const cure = `${blocked}. Compute in a thread or in smaller steps, or raise lease to "${leaseSeconds}s"`;
    const error = namedError("LateSuccessError", this.#wasBlocked(job) ? `${what}. ${cure}` : what);
    this.#deps.context.failed(error, { kind: "job", id: delivery.id, attempt: attemptOf(delivery), isFinal });
  }
}

function succeeded({ delivery }: HeldJob): string {
  return `The handler of job ${shownId(delivery.id)} succeeded, but its lease was lost before the broker confirmed that`;
}
