/**
 * The events that the loop reports. The runner adds those of its handlers.
 *
 * @module
 */
import type { Delivery, Verdict } from "../broker.ts";

/** An event of one queue's loop. */
export type LoopEvent =
  /** A claim was answered. */
  | {
      readonly type: "claimed";
      readonly queue: string;
      readonly leaseId: string;
      readonly asked: number;
      readonly got: number;
      /**
       * In how many milliseconds another claim can find a job: when one is due, a limit allows it, or a lease
       * ends. Unset if there is none, if the broker cannot tell, or if it may only be the lease of this
       * claim.
       */
      readonly nextDueMs?: number;
      readonly tookMs: number;
    }
  /** The broker confirmed the verdict. */
  | {
      readonly type: "settled";
      readonly queue: string;
      readonly jobId: string;
      readonly leaseId: string;
      readonly verdict: Verdict["kind"];
    }
  /**
   * The job's lease ended, or the worker did, before the broker confirmed a verdict. The job will probably
   * run again.
   */
  | {
      readonly type: "lost";
      readonly queue: string;
      readonly jobId: string;
      readonly leaseId: string;
      /** True if a handler was called with it. */
      readonly started: boolean;
    }
  /** Somebody cancelled the job. If a handler has it, its signal is aborted and its result does not count. */
  | {
      readonly type: "cancelled";
      readonly queue: string;
      readonly jobId: string;
      /** True if a handler was called with it. */
      readonly started: boolean;
    }
  | { readonly type: "renewed"; readonly queue: string; readonly leaseIds: readonly string[] }
  /** A request failed. It is sent again after `retryInMs`, unless that is undefined. */
  | {
      readonly type: "brokerError";
      readonly queue: string;
      readonly verb: string;
      readonly error: Error;
      readonly retryInMs: number | undefined;
    }
  /** The broker could lose jobs, or does not let the worker in. The queue is no longer consumed. */
  | { readonly type: "refused"; readonly queue: string; readonly error: Error }
  /** The queue was empty. The worker polls again after `nextLookMs`, or when the broker reports new work. */
  | { readonly type: "idle"; readonly queue: string; readonly nextLookMs: number };

/** Receives an event. That of a claim comes with its deliveries. */
export type EmitEvent = (event: LoopEvent, deliveries?: readonly Delivery[]) => void;

/** Returns how events report a verdict. A job that waits has not failed, so it counts as released. */
export function verdictName(verdict: Verdict): Verdict["kind"] {
  return verdict.kind === "retry" && (verdict.wait ?? verdict.keepsTurn) !== undefined
    ? "release"
    : verdict.kind;
}
