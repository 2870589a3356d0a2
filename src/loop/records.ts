/**
 * The records in a worker's state: leases, held jobs, runs of handlers, and requests in flight. All times are
 * milliseconds on the platform's clock.
 *
 * @module
 */

import type { Delivery, Save, Settlement, Verdict } from "../broker.ts";
import type { BodyFault } from "../define/body.ts";
import { isSchedule } from "../define/schedule.ts";
import { jobSize } from "../job/enqueue/new_jobs.ts";
import type { PendingSave } from "../job/running/engine.ts";
import { attemptOf, isNearLastAttempt, runsAlone } from "../job/saved.ts";
import { Chained } from "../util/linked_list.ts";
import type { ActiveJob } from "../worker/active_job.ts";

/** One claim's lease. */
export interface Lease {
  readonly id: string;
  /** The jobs under it that are not settled. The lease ends with the last of them. */
  open: number;
  /** How many of them have a verdict in flight. */
  settling: number;
  /** When the worker gives it up. */
  deadline: number;
  /** When the request was sent that claimed or last renewed it. */
  sentAt: number;
  /** When to renew it. Never while a renewal is in flight. */
  renewAt: number;
  isRenewing: boolean;
  /** True if a renewal is in flight whose reply may miss a job that was cancelled. */
  isAskedAgain: boolean;
  /**
   * True if it expired while the event loop was blocked, and the broker has not said yet whether it still
   * holds.
   */
  isLate: boolean;
  isLost: boolean;
}

/** A job that the worker has claimed and not settled. */
export interface HeldJob {
  readonly delivery: Delivery;
  readonly lease: Lease;
  /** When its claim was sent, or `-Infinity` if it has got a signal since. */
  claimedAt: number;
  /** See last_chances.ts. */
  readonly isLastChance: boolean;
  /** True once a handler was called with it. */
  isStarted: boolean;
  /** True once the broker reported its cancellation. Its verdict then only makes room for other jobs. */
  isCancelled: boolean;
  /** True once it is settled or lost. */
  isOver: boolean;
  /** Set while the broker may refuse its verdict for unseen signals. */
  pendingEnd?: PendingEnd | undefined;
}

export interface PendingEnd {
  readonly ranMs: number;
  /** Reports the verdict, or has its replacement sent. */
  conclude(isRefused: boolean): void;
}

/** True for a job that lost its worker before and has few attempts left. See last_chances.ts. */
export function isLastChance(delivery: Delivery, maxAttempts: number): boolean {
  if (runsAlone(delivery)) return true;
  const isNearEnd = isNearLastAttempt(attemptOf(delivery), maxAttempts);
  return delivery.suspect && isNearEnd && !isSchedule(delivery);
}

/** One call of a handler. It takes one slot. */
export class Run extends Chained {
  readonly held: readonly HeldJob[];
  /** The same jobs as the handler sees them. */
  readonly jobs: readonly ActiveJob[];
  readonly startedAt: number;
  /** When its signal is aborted and, if it ignores that, when its slot is taken back. */
  timeoutAt: number;
  isTimedOut = false;
  /** The jobs that the handler was called with. Empty while bodies are validated. */
  called: readonly HeldJob[] = [];
  /** The reason why each job's body is invalid. */
  faults: readonly (BodyFault | undefined)[] = [];
  /** Makes the handler return or throw, as `around` sees it. Undefined without `around`. */
  leave: ((error?: Error) => void) | undefined;
  /** True once the handler has ended or was left, if it has steps. */
  isEnding = false;
  isOver = false;

  constructor(held: readonly HeldJob[], jobs: readonly ActiveJob[], startedAt: number, timeoutAt: number) {
    super();
    this.held = held;
    this.jobs = jobs;
    this.startedAt = startedAt;
    this.timeoutAt = timeoutAt;
  }
}

/** A verdict to send, or in flight. */
export interface OutgoingVerdict extends Settlement {
  readonly verdict: Verdict;
  /** How many characters it carries besides the decision. */
  readonly size: number;
  readonly job: HeldJob;
  readonly since: number;
}

/** A text that a running job saves, in flight. */
export interface OutgoingSave {
  readonly job: ActiveJob;
  readonly save: PendingSave;
  readonly size: number;
}

/** Returns how many characters a verdict carries besides the decision. */
export function sizeOf(verdict: Verdict | Save): number {
  const text = verdict.saved?.length ?? 0;
  const saved = verdict.writes?.reduce((sum, { value = "" }) => sum + value.length, text) ?? text;
  const { keep, enqueue, messages } = verdict as Extract<Verdict, { kind: "ack" }>;
  if (keep === undefined && enqueue === undefined && messages === undefined) return saved;
  const followUps = enqueue?.reduce((sum, { job }) => sum + jobSize(job), 0) ?? 0;
  return saved + followUps + (keep?.result?.length ?? 0) + (JSON.stringify(messages)?.length ?? 0);
}

export interface Claim {
  readonly leaseId: string;
  readonly max: number;
  readonly maxBytes: number;
  /** The slots that it is to fill. */
  readonly slots: number;
  /** How long the broker may wait for a first job. */
  readonly waitMs: number;
  /** True while the broker may hold it open. */
  isWaiting: boolean;
  /** True if it failed before. It may have taken jobs that the worker does not know of. */
  isResent: boolean;
}

/** A request in flight. Any part may be empty. */
export interface Request {
  readonly verdicts: readonly OutgoingVerdict[];
  readonly saves: readonly OutgoingSave[];
  readonly renew: readonly Lease[];
  readonly claim: Claim | undefined;
  /** The id of a lease to give up, known to the worker or not. */
  readonly abandon: string | undefined;
  readonly sentAt: number;
  /** The queue whose claim was sent along with this request. */
  followedBy?: string;
  /** When the worker stops waiting for the reply. */
  deadline: number;
}
