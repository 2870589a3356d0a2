/**
 * The loop's one interface to the code that runs jobs. `src/worker` implements it for handlers and workflows.
 *
 * @module
 */

import type { ClaimReply, Delivery, ExchangeReply, Verdict } from "../broker.ts";
import type { JobTimeoutError } from "../errors.ts";
import type { JobTraits } from "./held_work.ts";
import type { Upkeep } from "./queue_state.ts";
import type { CallView, JobView, RequestView } from "./views.ts";

/**
 * Runs the jobs of one queue. It calls the verbs of its `QueueView`: `addCall` takes a slot, `removeCall`
 * frees it, and `addVerdict` ends a job. After a verb outside a call by the loop, it calls `Loop.changed`.
 */
export interface Runner<Call extends CallView = CallView> {
  /**
   * Calls the handler with these jobs, and tells `claimSize.noteJobTime` how long each took. Returns the time
   * when it hands control back.
   */
  start(jobs: readonly JobView[], now: number): number;
  /** Aborts the signal of the call's job at this index. */
  abort(call: Call, index: number, reason: Error): void;
  /**
   * Ends a call that the loop no longer waits for. It has ignored its abort, or has not reached its handler.
   *
   * @param timeout Undefined if the reason is a stop.
   */
  giveUp(call: Call, timeout: JobTimeoutError | undefined, now: number): void;

  readonly upkeep?: Upkeep | undefined;
  /** Returns how the loop has to treat a delivery. Default: as an ordinary job. */
  traitsOf?(delivery: Delivery): JobTraits;
  /**
   * Takes the jobs of each claim, even if there are none. It gives each a verdict, or passes it to
   * `addWaiting` of the state, as the default does. Returns in how many milliseconds it needs another claim.
   */
  admit?(jobs: readonly JobView[], reply: ClaimReply, now: number): number;
  /** Sends a request with `sendRequest`, as the default does. Other work can travel along. */
  send?(request: RequestView): Promise<ExchangeReply>;
  /**
   * Called when a job is settled, cancelled or lost.
   *
   * @param verdict Set if the broker has confirmed it, in this reply.
   */
  onJobGone?(job: JobView, verdict?: Verdict, reply?: ExchangeReply): void;
}
