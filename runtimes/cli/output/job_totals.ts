/**
 * Logs how many jobs ended how, as totals for each queue. A line for each job would hide what went wrong.
 *
 * @module
 */

import type { LogSink } from "../../../src/log.ts";
import type { CancelTimer, Platform } from "../../../src/platform.ts";
import type { EddyEvent } from "../../../src/worker/events.ts";

/**
 * How often totals are logged while jobs run, in milliseconds. When the last job has ended, that is logged at
 * once, unless the last line is younger than this.
 */
const EVERY_MS = 5_000;

type End = "acked" | "retried" | "dead" | "released" | "cancelled";

interface QueueTotals {
  /** Counted since the last line. */
  readonly ended: Map<End, number>;
  /** Deliveries that were claimed, and neither settled nor lost. */
  held: number;
  /** True if the last claim returned fewer jobs than it asked for, so no more could start. */
  isShort: boolean;
  /** When another job can start, as far as the last claim could tell. */
  idleUntil: number | undefined;
  /** True if this holds whatever becomes of the jobs in hand, because a limit or a pause is the reason. */
  isHeldBack: boolean;
  loggedAt: number;
}

export class JobTotals {
  readonly #platform: Pick<Platform, "now" | "setTimer">;
  readonly #log: LogSink;
  readonly #queues = new Map<string, QueueTotals>();
  #timer: CancelTimer | undefined;

  constructor(platform: Pick<Platform, "now" | "setTimer">, log: LogSink) {
    this.#platform = platform;
    this.#log = log;
  }

  /** The deliveries that all queues hold. */
  get held(): number {
    let held = 0;
    for (const queue of this.#queues.values()) held += queue.held;
    return held;
  }

  claimed(event: EddyEvent & { type: "claimed" }): void {
    const { queue: name, asked, got, schedules = 0, nextDueMs = Number.POSITIVE_INFINITY } = event;
    const queue = this.#queue(name);
    queue.held += got - schedules;
    queue.isShort = got < asked && nextDueMs > 0;
    queue.isHeldBack = got > 0 && event.nextDueMs !== undefined;
    queue.idleUntil = got === 0 || queue.isHeldBack ? this.#platform.now() + nextDueMs : undefined;
    this.#logIfIdle(name, queue);
  }

  settled(name: string, end: End): void {
    const queue = this.#queue(name);
    queue.held -= 1;
    queue.ended.set(end, (queue.ended.get(end) ?? 0) + 1);
    // Otherwise a free slot or a retry may let a job start.
    if (!queue.isHeldBack) queue.idleUntil = undefined;
    this.#logIfIdle(name, queue);
    this.#timer ??= this.#platform.setTimer(EVERY_MS, () => this.#tick());
  }

  lost(name: string): void {
    this.#queue(name).held -= 1;
  }

  /** Logs what is not logged yet. May be called twice. */
  close(): void {
    this.#timer?.();
    this.#timer = undefined;
    for (const [name, queue] of this.#queues) this.#logTotals(name, queue, "Done");
  }

  #queue(name: string): QueueTotals {
    let queue = this.#queues.get(name);
    if (queue === undefined) {
      queue = {
        ended: new Map(),
        held: 0,
        isShort: false,
        idleUntil: undefined,
        isHeldBack: false,
        loggedAt: Number.NEGATIVE_INFINITY,
      };
      this.#queues.set(name, queue);
    }
    return queue;
  }

  #tick(): void {
    this.#timer = undefined;
    for (const [name, queue] of this.#queues) {
      if (isIdle(queue)) this.#logIdle(name, queue);
      else this.#logTotals(name, queue, "Working");
    }
  }

  #logIfIdle(name: string, queue: QueueTotals): void {
    const isTime = this.#platform.now() - queue.loggedAt >= EVERY_MS;
    if (isTime && isIdle(queue)) this.#logIdle(name, queue);
  }

  /** The queue need not be empty: a limit or a pause may keep jobs back. */
  #logIdle(name: string, queue: QueueTotals): void {
    const nextInMs = Math.ceil((queue.idleUntil ?? 0) - this.#platform.now());
    const isKnown = nextInMs > 0 && Number.isFinite(nextInMs);
    this.#logTotals(name, queue, "Idle", isKnown ? { nextInMs } : {});
  }

  #logTotals(name: string, queue: QueueTotals, message: string, fields = {}): void {
    if (queue.ended.size === 0) return;
    this.#log("info", message, { queue: name, acked: 0, ...Object.fromEntries(queue.ended), ...fields });
    queue.ended.clear();
    queue.loggedAt = this.#platform.now();
  }
}

/** True if no job runs, and the last claim found no more. */
function isIdle({ held, isShort }: QueueTotals): boolean {
  return isShort && held === 0;
}
