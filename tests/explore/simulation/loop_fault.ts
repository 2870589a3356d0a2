/**
 * Makes the loops of a world misbehave, to test the checks. A fault sits between a loop and its link, so the
 * checks and the model see a loop that breaks a promise.
 *
 * @module
 */
import type { Broker } from "../../../src/broker.ts";
import type { Tamper } from "./door.ts";
import type { DrainPlan, QueuePlan } from "./plan.ts";

export interface LoopFault {
  /** Changes the requests of one queue of one machine. */
  readonly requests?: Tamper;
  /** Returns the options that a loop follows instead of the planned ones. */
  readonly options?: (plan: QueuePlan) => QueuePlan;
  /** Returns the limits that a drain follows instead of the planned ones. */
  readonly budget?: (plan: DrainPlan) => { readonly maxTime?: number; readonly maxRequests?: number };
}

export function withLoopFault(link: Broker, { requests }: LoopFault): Broker {
  if (requests === undefined) return link;
  return {
    name: link.name,
    capabilities: link.capabilities,
    get requests() {
      return link.requests;
    },
    queue: (name, settings) => requests(link.queue(name, settings)),
    close: () => link.close(),
  };
}
