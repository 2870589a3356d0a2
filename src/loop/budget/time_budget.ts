/**
 * A drain's time: when its handlers have to be done, and how much it keeps back for its last verdicts.
 *
 * @module
 */
import type { Platform } from "../../platform.ts";
import type { QueueState } from "../queue_state.ts";
import { requestTimeMs, reservedMs } from "./planning.ts";

/** A job that starts within this share of the drain's time has the whole time. */
const EARLY_START_SHARE = 0.05;

export class TimeBudget {
  /** On the platform's clock. */
  readonly startedAt: number;
  /** The time that `extendTo` has added, in milliseconds. */
  extendedMs = 0;
  readonly #platform: Platform;
  readonly #initialMaxMs: number;
  readonly #startedAtWall: number;
  #queues: readonly QueueState[] = [];
  #isRemote = true;
  #beganOpeningInMs = 0;
  #openedInMs = 0;
  #firstReplyMs = 0;

  /** @param spentMs The part of `maxMs` that other drains have used. */
  constructor(platform: Platform, maxMs: number, spentMs: number) {
    this.#platform = platform;
    this.#initialMaxMs = maxMs;
    this.startedAt = platform.now() - spentMs;
    this.#startedAtWall = platform.wallNow() - spentMs;
  }

  /** Call right before queues are opened, so that earlier work is not taken for the time of opening. */
  beginOpening(): void {
    this.#beganOpeningInMs = this.elapsedMs;
  }

  noteQueuesOpened(queues: readonly QueueState[], isRemote: boolean): void {
    this.#queues = queues;
    this.#isRemote = isRemote;
    this.#openedInMs = this.elapsedMs - this.#beganOpeningInMs;
  }

  /** Call when the first claim has returned. No job could start earlier. */
  noteFirstClaim(): void {
    this.#firstReplyMs = this.elapsedMs;
  }

  get maxMs(): number {
    return this.#initialMaxMs + this.extendedMs;
  }

  get elapsedMs(): number {
    return this.#platform.now() - this.startedAt;
  }

  /** The time until the drain has to be over, in milliseconds. */
  get leftMs(): number {
    return this.maxMs - this.elapsedMs;
  }

  /** How long to expect a request to take, in milliseconds. */
  get requestMs(): number {
    let slowestMs: number | undefined;
    for (const { claimSize } of this.#queues) {
      const { slowestTripMs } = claimSize;
      if (slowestTripMs !== undefined) slowestMs = Math.max(slowestMs ?? 0, slowestTripMs);
    }
    return requestTimeMs(slowestMs, this.#openedInMs, this.#isRemote);
  }

  /** The time for the last verdicts, in milliseconds. It depends on how long requests take. */
  get reserveMs(): number {
    return reservedMs(this.maxMs, this.requestMs);
  }

  /** When the drain has to be over, on the platform's clock. */
  get overAt(): number {
    return this.startedAt + this.maxMs;
  }

  /** When handlers have to be done, on the platform's clock. */
  get workEndsAt(): number {
    return this.overAt - this.reserveMs;
  }

  /** The same in Unix milliseconds. */
  get workEndsAtWall(): number {
    return this.#startedAtWall + this.maxMs - this.reserveMs;
  }

  /** Moves the end to this time, if that is later. A job that starts now has a whole drain's time. */
  extendTo(at: number): void {
    this.extendedMs += Math.max(0, at - this.overAt);
  }

  /** True if no later drain could give more time to a job that starts then. */
  isEarly(at: number): boolean {
    const earlyMs = this.extendedMs + this.#initialMaxMs * EARLY_START_SHARE;
    return at - this.startedAt <= this.#firstReplyMs + this.requestMs + earlyMs;
  }
}
