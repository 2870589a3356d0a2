/**
 * The work that the loop holds: leases, their jobs, calls of handlers, and requests in flight. All times
 * are milliseconds on the platform's clock.
 *
 * @module
 */

import type { Delivery, NewJob, Save, Settlement, Verdict } from "../broker.ts";
import { Chained } from "../util/linked_list.ts";
import type { WaitClock } from "../util/wait_clock.ts";

/** One claim's lease. */
export interface Lease {
  readonly id: string;
  /** The jobs under it that are not settled. The lease ends with the last of them. */
  openJobs: number;
  /** How many of them have a verdict in flight. */
  settlingJobs: number;
  /** When the reply to its claim came. */
  readonly receivedAt: number;
  /** When the worker gives it up. */
  deadline: number;
  /** When the request was sent that claimed or last renewed it. */
  sentAt: number;
  /** When to renew it. Never while a renewal is in flight. */
  renewAt: number;
  isRenewing: boolean;
  /** When a drain next asks whether the jobs that it has claimed ahead were cancelled. */
  cancelPollAt: number;
  /** True if a renewal is in flight whose reply may miss a job that was cancelled. */
  mustRenewAgain: boolean;
  /**
   * True if it expired while the event loop was blocked, and the broker has not said yet whether it still
   * holds.
   */
  mayBeExpired: boolean;
  isLost: boolean;
  /** The longest time for which the event loop was blocked while it was held. */
  blockedMs: number;
}

/** How the loop has to treat a delivery. The runner reads that from what the job has stored. */
export interface JobTraits {
  /** True if no event reports that it was settled or lost. */
  readonly emitsNoEvents: boolean;
  /** True if it may kill the worker, so that it has to run alone. See last_chances.ts. */
  readonly isLastChance: boolean;
  /** Set if it did not fit into the rest of an earlier drain. `release` makes the broker forget that. */
  readonly overrun:
    | { readonly afterMs: number; readonly afterRequests: number; readonly release: Verdict }
    | undefined;
}

export const ORDINARY_JOB: JobTraits = { emitsNoEvents: false, isLastChance: false, overrun: undefined };

/** A job that the worker has claimed and not settled. */
export interface HeldJob {
  readonly delivery: Delivery;
  readonly lease: Lease;
  readonly traits: JobTraits;
  /** When its claim was sent, or `-Infinity` if it has got a signal since. */
  claimedAt: number;
  /** True once a handler was called with it. */
  isStarted: boolean;
  /** True once the broker reported its cancellation. Its verdict then only makes room for other jobs. */
  isCancelled: boolean;
  /** True once it is settled or lost. */
  isOver: boolean;
  /** Set by the runner once its handler has succeeded, in case the job is lost. */
  ack: Verdict | undefined;
  /** True if it goes back until a person has acted, as by a deploy. No drain waits for that retry. */
  needsPerson?: boolean;
  /** Set while the broker may refuse its verdict for unseen signals. */
  pendingEnd?: PendingEnd | undefined;
}

interface PendingEnd {
  readonly ranMs: number;
  /** Reports the verdict, or has its replacement sent. */
  conclude(isRefused: boolean): void;
}

/** One call of a handler, with one job or the jobs of a batch. It takes one slot. */
export class HandlerCall extends Chained {
  readonly held: readonly HeldJob[];
  readonly startedAt: number;
  /** When its signals are aborted and, if it ignores that, when its slot is taken back. */
  timeoutAt = Number.POSITIVE_INFINITY;
  /** Set if it has a timeout in a drain. */
  clock: WaitClock | undefined;
  isTimedOut = false;
  isOver = false;

  constructor(held: readonly HeldJob[], startedAt: number) {
    super();
    this.held = held;
    this.startedAt = startedAt;
  }

  /** False until the handler has got a job. The runner may have to validate bodies first. */
  get hasStarted(): boolean {
    return this.held.some(({ isStarted }) => isStarted);
  }

  /** The number of requests that the handler has made. A runner that counts them overrides this. */
  get requests(): number {
    return 0;
  }

  /** If it can stop between steps without losing work: the requests to expect until then. */
  get requestsLeftInStep(): number | undefined {
    return undefined;
  }
}

/** A verdict to send, or in flight. */
export interface OutgoingVerdict extends Settlement {
  readonly verdict: Verdict;
  /** How many characters it carries besides the decision. */
  readonly size: number;
  readonly job: HeldJob;
  readonly decidedAt: number;
  readonly urgency?: Urgency | undefined;
}

/**
 * Why a verdict should not wait for company.
 *
 * - `urgent`: it is sent at once, even while other jobs wait to start.
 * - `awaited`: another job or a caller may wait for it. It is sent once no job waits to start.
 */
export type Urgency = "urgent" | "awaited";

/** A running job that saves its work with the broker. */
export interface SavingJob {
  readonly delivery: Delivery;
  /** False once it has ended or was aborted. Its verdict then takes its work along. */
  readonly canSave: boolean;
  /** True if it cannot go on until the broker has its next save. */
  readonly awaitsSave: boolean;
  /** Returns a save with all changes that the broker has not confirmed. */
  nextSave(): PendingSave;
  confirmSave(save: PendingSave, hasUnseenSignals: boolean): void;
}

export interface PendingSave {
  readonly verdict: Save;
  readonly version: number;
}

/** A save in flight. */
export interface OutgoingSave {
  readonly job: SavingJob;
  readonly save: PendingSave;
  readonly size: number;
}

/** Returns how many characters a verdict carries besides the decision. */
export function verdictSize(verdict: Verdict | Save): number {
  const text = verdict.saved?.length ?? 0;
  const saved = verdict.writes?.reduce((sum, { value = "" }) => sum + value.length, text) ?? text;
  const { enqueue, messages } = verdict;
  const keep = verdict.kind === "ack" ? verdict.keep : undefined;
  if (keep === undefined && enqueue === undefined && messages === undefined) return saved;
  const followUps = enqueue?.reduce((sum, { job }) => sum + jobSize(job) + headersSize(job.headers), 0) ?? 0;
  return saved + followUps + (keep?.result?.length ?? 0) + (JSON.stringify(messages)?.length ?? 0);
}

/** Returns how many characters a new job adds to a request, besides its headers. */
export function jobSize({ body, saved, opens, records }: NewJob): number {
  const carried = (opens ?? records) ? JSON.stringify([opens, records]).length : 0;
  return body.length + (saved?.length ?? 0) + carried;
}

export function headersSize(headers: NewJob["headers"]): number {
  return Object.entries(headers).reduce((sum, [name, value]) => sum + name.length + value.length, 0);
}

export interface Claim {
  readonly leaseId: string;
  readonly max: number;
  readonly maxBytes: number;
  /** The slots that it is to fill. */
  readonly slots: number;
  /** True if some of them are still busy. */
  readonly isAhead: boolean;
  /** How long the broker may wait for a first job. */
  readonly waitMs: number;
  readonly jobsPerSecond: number;
  /** True while the broker may hold it open. */
  isWaiting: boolean;
  /** True if it failed before. It may have taken jobs that the worker does not know of. */
  isResent: boolean;
}

/** A request in flight. Any part may be empty. */
export interface Request {
  /** The broker's method that takes all of its parts. */
  readonly verb: "exchange" | "claim" | "settle" | "renew" | "abandon";
  readonly verdicts: readonly OutgoingVerdict[];
  readonly saves: readonly OutgoingSave[];
  readonly renew: readonly Lease[];
  readonly claim: Claim | undefined;
  /** The id of a lease to give up, known to the worker or not. */
  readonly abandon: string | undefined;
  /** Ends the broker's wait for a first job. */
  readonly signal?: AbortSignal | undefined;
  /** A text to keep with the queue for the next drain. */
  readonly memo?: string | undefined;
  readonly sentAt: number;
  /** The queue that claims right behind this request. It needs no poll for the jobs that this one brings. */
  followedBy?: string;
  /** When the worker stops waiting for the reply. */
  deadline: number;
}
