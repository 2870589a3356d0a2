/**
 * A queue whose jobs and runs are controlled from outside.
 *
 * @module
 */
import type { Broker, BrokerQueue } from "../broker.ts";
import type { Listing } from "../define/saved_run.ts";
import type { Platform } from "../platform.ts";

export interface ControlTarget {
  readonly broker: Broker;
  readonly queue: BrokerQueue;
  readonly platform: Pick<Platform, "randomId" | "wallNow" | "limits">;
  /**
   * Undefined if the caller does not know the queue's handler. A job then is a run if it has begun, or is
   * marked.
   */
  readonly isWorkflow: boolean | undefined;
  /** Set if the caller means the run that the list has shown, and no other with its id. */
  readonly listed?: Listing | undefined;
}
