/**
 * The questions that the loop asks of a drain's budget.
 *
 * @module
 */
import type { Delivery } from "../../broker.ts";
import type { HandlerCall, HeldJob } from "../held_work.ts";
import type { BudgetEnd, DrainKind, Resource } from "./planning.ts";

/**
 * The uses of a drain's requests. Each has to leave enough for those below it.
 *
 * - `optional`: anything that can wait or be left out. It also leaves what running handlers may need.
 * - `claim`: a claim that is sent again, or a job's read of another queue.
 * - `work`: a running job cannot go on without it.
 * - `renewal`: keeps the leases of running jobs.
 * - `verdicts`: the last ones of the drain.
 */
export type RequestKind = "claim" | "optional" | "work" | "renewal" | "verdicts";

/**
 * A number of jobs, which is 0 if they have to wait. Or what is used up. Or `renewLimits` if the host has to be
 * asked for that first.
 */
export type Room = number | BudgetEnd | "renewLimits";

/** `DrainBudget` answers these for a `QueueState`. A worker has no budget. */
export interface Budget<Queue> {
  readonly kind: DrainKind;
  /** True if each call of the broker uses a limited request. */
  readonly paysForCalls: boolean;

  // --- questions, which change nothing ---

  /** True if the drain has so much left that it may claim ahead, as a worker does. */
  isAmple(queue: Queue, now: number): boolean;
  /** Returns how many of these slots a claim should fill. With 0, it has to wait. */
  slotsToFill(queue: Queue, slots: number, now: number): number;
  /** Returns how many of the `wanted` jobs a claim may ask for. */
  roomToClaim(queue: Queue, wanted: number, now: number): Room;
  /** Returns how many of these jobs may start in one call. */
  roomToStart(queue: Queue, jobs: readonly HeldJob[], now: number): Room;
  /** Returns when to ask for room again, if nothing happens until then. */
  recheckAt(queue: Queue, now: number): number;
  /** True if no connection is free for another job of this queue. */
  lacksConnection(queue: Queue): boolean;
  /** Returns how long jobs may wait for a full batch, in milliseconds. */
  maxBatchWaitMs(now: number): number;
  /** True if requests are left for this. */
  affords(request: RequestKind, queue: Queue): boolean;
  /** True if the leases of a queue have to be renewed late, to save requests. */
  renewsLate(queue: Queue, now: number): boolean;
  /** Returns the shortest pause after a failed request, in milliseconds. */
  minBackoffMs(queue: Queue, failedAt: number): number;
  /** Returns when to poll a queue that was found empty, while the drain goes on for other jobs. */
  nextPollAt(queue: Queue, emptyPolls: number, now: number): number;
  /** True if the drain goes on for a job of this queue that is not due yet. */
  awaitsDueJob(queue: Queue): boolean;
  /** Returns a text to keep with the queue for the next drain. */
  memo(queue: Queue): string | undefined;
  /** Returns the last drain's text for a queue, if the broker keeps none with the queue. */
  fallbackMemo(queueName: string): string | undefined;

  // --- verbs ---

  /** Call for each new queue, with the memo that the last drain has left. */
  add(queue: Queue, memo: string | undefined): void;
  /** Asks the host of a lasting drain for new limits. */
  renewLimits(): void;
  /** Call before a queue stops taking jobs, because this is used up. */
  noteUsedUp(queue: Queue, why: BudgetEnd, now: number): void;
  /** Call when a claim has returned. */
  noteClaim(queue: Queue, deliveries: readonly Delivery[]): void;
  onHandlerStart(queue: Queue, call: HandlerCall): void;
  /**
   * Call when a handler call has ended. If a whole budget was too small for it, returns the error that
   * costs its jobs an attempt.
   *
   * @param wasRefused True if the budget refused it a request or a step.
   */
  onHandlerEnd(queue: Queue, call: HandlerCall, wasRefused: boolean, cut?: Interruption): string | undefined;
}

/** Describes a call that the end of the budget interrupted before it had saved any work. */
export interface Interruption {
  readonly lackedResource: Resource;
  /** True if it made requests that it leaves out after a long call. It may fit then. */
  readonly hadOptionalRequests: boolean;
  /** Stores that its jobs used much of a budget in vain. Returns how often they all have. */
  countLongCall(): number;
  /** Stores with its first job how many requests were too few. */
  noteRequests(): void;
}
