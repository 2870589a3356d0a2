/**
 * Warns once if a drain's budget has cut a job short or has let none start, and names what would help.
 *
 * @module
 */
import type { LogSink } from "../../log.ts";
import type { DrainLimits, Resource } from "../../loop/budget/planning.ts";
import type { BudgetView } from "../../loop/views.ts";
import type { Platform } from "../../platform.ts";
import { ignoreRejection } from "../../util/async.ts";

const LARGER_PLAN = 'On a paid plan, pass plan: "paid" to createJobs';
const SPLIT = "split the job into smaller steps of a workflow";

interface WarningDeps {
  readonly platform: Platform;
  readonly budget: BudgetView;
  readonly limits: DrainLimits;
  readonly isBackground: boolean;
}

export class BudgetWarnings {
  readonly #deps: WarningDeps;
  #first: { readonly queue: string; readonly lacked: Resource } | undefined;
  #calls = 0;

  constructor(deps: WarningDeps) {
    this.#deps = deps;
  }

  readonly cutShort = (queue: string, lacked: Resource): void => {
    this.#first ??= { queue, lacked };
    this.#calls += 1;
  };

  /**
   * Call when the loop has stopped. Never throws.
   *
   * @param isCrowdedOut True if the invocation had too few requests left to open a queue.
   */
  report(log: LogSink, isCrowdedOut: boolean): void {
    const { requests } = this.#deps.budget;
    try {
      if (this.#first !== undefined) {
        const { queue, lacked } = this.#first;
        const what = `The drain ran out of ${lacked} and cut a job short, so its work may repeat`;
        ignoreRejection(log("warn", `${what}. ${this.#cure(lacked)}`, { queue, handlers: this.#calls }));
      } else if (isCrowdedOut) {
        const what = `The drain started no job, because its invocation had made ${requests.usedOutside} other requests`;
        ignoreRejection(log("warn", `${what}. Move that work into a job. ${LARGER_PLAN}`, {}));
      }
    } catch {
      // A log that fails must not fail the drain.
    }
  }

  #cure(lacked: Resource): string {
    const { platform, budget, limits, isBackground } = this.#deps;
    const other = isBackground ? "give drainInBackground the option queues, without this queue" : SPLIT;
    if (lacked === "time")
      return platform.endsAtWallMs && limits.maxMs >= platform.limits.wallMs
        ? `The host allows no longer maxTime, so ${other}`
        : `Raise budget.maxTime, which is ${limits.maxMs} ms, and any time limit of your function, or ${other}`;
    if (budget.requests.isAtLimit)
      return "Set budget.requestsPerJob to a job's requests that Eddy cannot count, such as redirects";
    if (platform.requestMeter === undefined)
      return `Raise budget.maxRequests, which is ${limits.maxRequests}, or ${other}`;
    const { limit, usedOutside } = budget.requests;
    const beside = usedOutside > 0 ? `, beside ${usedOutside} other requests of its invocation` : "";
    const fewer = this.#calls > 1 ? "lower the handler's concurrency, or " : "";
    return `It had ${limit}${beside}. ${LARGER_PLAN}. Otherwise ${fewer}${other}`;
  }
}
