/**
 * Deals with jobs that need a drain's whole budget: chooses the one that runs alone, and fails those for
 * which even that is too little.
 *
 * @module
 */

import type { HandlerCall, HeldJob } from "../held_work.ts";
import type { QueueState } from "../queue_state.ts";
import { NEVER } from "../times.ts";
import type { JobCosts } from "./job_costs.ts";
import type { DrainLimits, Resource } from "./planning.ts";
import type { Interruption } from "./questions.ts";
import type { RequestBudget } from "./request_budget.ts";
import type { TimeBudget } from "./time_budget.ts";

/** Higher priorities can keep a job from ever being first. It may use half a budget in vain this often. */
const FORGIVEN_OVERRUNS = 3;
const LEAVE_OUT_ADVICE =
  ". This drain ran in the background. To leave the job to longer drains, give drainInBackground the option queues, without this queue";

interface ParentBudget {
  readonly hasMemo: boolean;
  readonly time: TimeBudget;
  readonly requests: RequestBudget;
  readonly startedJobs: number;
  costsOf(queue: QueueState): JobCosts;
}

/** A call that the end of the budget interrupted. */
interface InterruptedCall extends Interruption {
  readonly call: HandlerCall;
  /** True if no other job or queue used requests. */
  readonly wasAlone: boolean;
}

export class WholeBudget {
  /** True once a request has failed. No job has had the whole budget then. */
  hadErrors = false;
  readonly #drain: ParentBudget;
  readonly #limits: DrainLimits;
  #chosenQueue: QueueState | undefined;

  constructor(drain: ParentBudget, limits: DrainLimits) {
    this.#drain = drain;
    this.#limits = limits;
  }

  /** Gives the whole budget to the first job of a queue, if one needs it. Call before the first claim. */
  chooseQueue(queues: readonly QueueState[], random: () => number): void {
    const needy = queues.filter((queue) => this.#drain.costsOf(queue).needsWholeBudget);
    if (needy.length > 0) this.#chosenQueue = needy[Math.floor(random() * needy.length)];
  }

  /** Call after a claim. The drain's first job gets the whole budget if it has lacked requests before. */
  noteClaim(queue: QueueState): void {
    const first = queue.lastChances[0] ?? queue.waiting[0];
    const lackedAfter = first?.traits.overrun?.afterRequests;
    if (!lackedAfter) return;
    if (this.#drain.startedJobs === 0) this.#chosenQueue = this.holder ?? queue;
    // Otherwise the jobs of other queues would use up its requests again.
    this.#drain.costsOf(queue).expectRequests(2 * lackedAfter);
  }

  /**
   * Returns what is too scarce for a job that an earlier drain cut short. Released, that job is the first of
   * the next drain.
   */
  reasonToPostpone(queue: QueueState, { traits }: HeldJob, now: number): Resource | undefined {
    if (traits.overrun === undefined) return undefined;
    const { afterMs, afterRequests } = traits.overrun;
    const { time, requests } = this.#drain;
    if (time.workEndsAt - now < 2 * afterMs && !time.isEarly(now)) return "time";
    const needsRenewals = afterMs > queue.limits.leaseMs && requests.paysForCalls;
    return this.holder !== queue && (needsRenewals || requests.spare < 2 * afterRequests)
      ? "requests"
      : undefined;
  }

  /** The queue whose first job has the whole budget. Nothing else is claimed until that job has ended. */
  get holder(): QueueState | undefined {
    return this.#chosenQueue?.takesJobs ? this.#chosenQueue : undefined;
  }

  /** Call when a queue's job has ended, or the queue is empty. Returns true if it had the whole budget. */
  release(queue: QueueState): boolean {
    if (this.#chosenQueue !== queue) return false;
    this.#chosenQueue = undefined;
    this.#drain.costsOf(queue).needsWholeBudget = false;
    return true;
  }

  /** Returns the call's failure if no drain has room for it. Otherwise it gets a better chance next time. */
  failureIfTooBig(queue: QueueState, interrupted: InterruptedCall): string | undefined {
    const { call, lackedResource, wasAlone, hadOptionalRequests } = interrupted;
    const { maxMs, isBackground } = this.#limits;
    const cure = isBackground ? LEAVE_OUT_ADVICE : "";
    const { hasMemo, time, requests } = this.#drain;
    const wasEarly = time.isEarly(call.startedAt);
    const isTime = lackedResource === "time";
    const isSingle = call.held.length === 1;
    // A slow broker can leave little time even for the first job.
    const hadHalf = isTime
      ? time.workEndsAt - call.startedAt >= maxMs / 2
      : call.requests >= requests.limit / 2;
    const hadWhole = isTime
      ? hadHalf && wasEarly && (isSingle || !hasMemo)
      : wasAlone && !hadOptionalRequests;
    // A drain that outlasts every refusal has no better chance to offer.
    const isLong = hadHalf || (isTime ? wasEarly : hadOptionalRequests || requests.renewed?.isShared);
    const longCalls = isLong ? interrupted.countLongCall() : 0;
    if ((hadWhole && !this.hadErrors) || longCalls > FORGIVEN_OVERRUNS) {
      // The job's retry comes later, when the memo may have forgotten it.
      if (!isTime && isSingle) interrupted.noteRequests();
      return tooBigMessage(isTime ? maxMs : requests.limit, lackedResource) + cure;
    }
    const costs = this.#drain.costsOf(queue);
    if (!isTime || !isSingle) costs.needsWholeBudget = true;
    // The next drain may run in another process. Only the job can tell it not to try the same again.
    if (!isTime && !hasMemo && (isLong || costs.finishedJobs === 0)) interrupted.noteRequests();
    return undefined;
  }
}

function tooBigMessage(limit: number, resource: Resource): string {
  const unit = resource === "time" ? "ms" : "requests";
  const amount = limit === NEVER ? unit : `${limit} ${unit}`;
  const split =
    resource === "time" ? "If one of its calls hangs, give that call a timeout. Otherwise split" : "Split";
  return `The job does not fit into one drain: it used up the budget of ${amount}, and finished no step. ${split} it into smaller steps, or give the drain more ${resource}`;
}
