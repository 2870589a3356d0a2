/**
 * Deals with jobs that need a drain's whole budget: chooses the one that runs alone, and fails those for
 * which even that is too little.
 *
 * @module
 */
import type { HandlerCall } from "../records.ts";
import { type CutShort, NEVER, type QueueState } from "../state.ts";
import type { BudgetLimits, Resource } from "./planning.ts";
import type { RequestCosts } from "./request_costs.ts";

/** Higher priorities can keep a job from ever being first. It may use half a budget in vain this often. */
const FREE_LONG_CALLS = 3;
/** If the broker has no memo, this share of the drains with limited requests run their first job alone. */
const ALONE_SHARE = 1 / 4;
const LEAVE_OUT =
  ". This drain ran in the background. To leave the job to longer drains, give drainInBackground the option queues, without this queue";

interface DrainFacts {
  readonly hasMemo: boolean;
  readonly workEndsAt: number;
  costsOf(queue: QueueState): RequestCosts;
}

/** A call that the end of the budget interrupted. */
interface InterruptedCall extends CutShort {
  readonly call: HandlerCall;
  /** True if it started at the beginning of the drain. */
  readonly wasEarly: boolean;
  /** True if no other job or queue used requests. */
  readonly wasAlone: boolean;
}

export class WholeBudget {
  readonly #drain: DrainFacts;
  readonly #limits: BudgetLimits;
  #chosen: QueueState | undefined;

  constructor(drain: DrainFacts, limits: BudgetLimits) {
    this.#drain = drain;
    this.#limits = limits;
  }

  /** Gives the whole budget to the first job of a queue, if one needs it. Call before the first claim. */
  choose(queues: readonly QueueState[], random: () => number): void {
    const { hasMemo } = this.#drain;
    if (!hasMemo && this.#limits.maxRequests === NEVER) return;
    const needy = queues.filter((queue) => !hasMemo || this.#drain.costsOf(queue).needsWholeBudget);
    if (needy.length === 0 || (!hasMemo && random() >= ALONE_SHARE)) return;
    this.#chosen = needy[Math.floor(random() * needy.length)];
  }

  /** The queue whose first job has the whole budget. Nothing else is claimed until that job has ended. */
  get holder(): QueueState | undefined {
    return this.#chosen?.takesJobs ? this.#chosen : undefined;
  }

  /** Call when a queue's job has ended, or the queue is empty. Returns true if it had the whole budget. */
  release(queue: QueueState): boolean {
    if (this.#chosen !== queue) return false;
    this.#chosen = undefined;
    this.#drain.costsOf(queue).needsWholeBudget = false;
    return true;
  }

  /** Returns the call's failure if no drain has room for it. Otherwise it gets a better chance next time. */
  judge(queue: QueueState, interrupted: InterruptedCall): string | undefined {
    const { call, lacked, wasEarly, wasAlone, hadOptionalRequests } = interrupted;
    const { maxMs, maxRequests, isBackground } = this.#limits;
    const cure = isBackground ? LEAVE_OUT : "";
    const { hasMemo, workEndsAt } = this.#drain;
    const isTime = lacked === "time";
    const isSingle = call.held.length === 1;
    // A slow broker can leave little time even for the first job.
    const hadHalf = isTime ? workEndsAt - call.startedAt >= maxMs / 2 : call.requests >= maxRequests / 2;
    const hadWhole = isTime
      ? hadHalf && wasEarly && (isSingle || !hasMemo)
      : wasAlone && !hadOptionalRequests;
    const isLong = hadHalf || (isTime ? wasEarly : hadOptionalRequests);
    const longCalls = isLong ? interrupted.countLongCall() : 0;
    if (hadWhole || longCalls > FREE_LONG_CALLS)
      return doesNotFit(isTime ? maxMs : maxRequests, lacked) + cure;
    if (!isTime || !isSingle) this.#drain.costsOf(queue).needsWholeBudget = true;
    return undefined;
  }
}

function doesNotFit(limit: number, resource: Resource): string {
  const unit = resource === "time" ? "ms" : "requests";
  const amount = limit === NEVER ? unit : `${limit} ${unit}`;
  return `The job does not fit into one drain: it used up the budget of ${amount}, and finished no step. Split it into smaller steps, or give the drain more ${resource}`;
}
