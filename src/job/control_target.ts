/**
 * A queue whose jobs and runs are controlled from outside.
 *
 * @module
 */

import { type Broker, type BrokerQueue, type FullQueue, isFullQueue, type PeekedJob } from "../broker.ts";
import type { Platform } from "../platform.ts";
import type { JobEnds } from "./ends/job_ends.ts";

export interface ControlTarget {
  readonly broker: Broker;
  readonly queue: BrokerQueue;
  readonly platform: Pick<Platform, "randomId" | "wallNow" | "setTimer" | "limits">;
  /**
   * Undefined if the caller does not know the queue's handler. A job then is a run if it has begun, or is
   * marked.
   */
  readonly isWorkflow: boolean | undefined;
  /** Without it, a cancel leaves no record. */
  readonly ends?: JobEnds | undefined;
  /** Set by a caller who has listed the job. Gets the job that a lookup finds, and throws to refuse it. */
  readonly assertMeant?: ((job: PeekedJob) => void) | undefined;
}

/** A queue of a full broker. Only such a queue has runs, and jobs that can be found by their id. */
export interface FullTarget extends ControlTarget {
  readonly queue: FullQueue;
}

export function isFullTarget(target: ControlTarget): target is FullTarget {
  return isFullQueue(target.queue);
}

/** True if the caller means the one job that it has listed, and not whichever job has that id now. */
export function callerHasListed({ assertMeant }: ControlTarget): boolean {
  return assertMeant !== undefined;
}
