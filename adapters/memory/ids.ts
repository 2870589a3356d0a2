import type { NewJob } from "../../src/broker.ts";
import { Remembered } from "../kit/remembered.ts";

/** A job that may hold its id. */
export interface IdHolder {
  readonly id: string;
  /** How long its id stays taken after its end; `undefined` if it does not hold its id. */
  readonly dedupeMs: number | undefined;
  /** Set if the job holds its id only while it waits or is delayed. */
  readonly unique: NewJob["unique"];
}

/** The ids that keep other jobs out (see `NewJob.dedupe`). */
export class HeldIds {
  /** How many jobs hold an id until they have ended. It is more than one only after a redrive. */
  readonly #untilEnd = new Map<string, number>();
  /** How many jobs hold an id only while they wait. */
  readonly #untilStart = new Map<string, number>();
  /** Until when an id stays taken after its job ended. */
  readonly #windows = new Remembered<number>(1);

  isTaken(id: string, now: number): boolean {
    return this.#untilEnd.has(id) || this.#untilStart.has(id) || (this.#windows.get(id, now) ?? 0) > now;
  }

  isHeldUntilEnd(id: string): boolean {
    return this.#untilEnd.has(id);
  }

  /** Call when a job is enqueued or redriven. */
  hold({ id, dedupeMs, unique }: IdHolder): void {
    if (dedupeMs !== undefined) this.#count(id, unique, 1);
  }

  /** Call when a job is claimed. */
  start(job: IdHolder, now: number): void {
    if (job.unique !== undefined) this.free(job, false, now);
  }

  /** Call when a job is acked or becomes a dead letter: the window of its id begins. */
  end({ id, dedupeMs, unique }: IdHolder, now: number, leastMs = 0): void {
    if (dedupeMs === undefined || unique !== undefined) return;
    this.#count(id, unique, -1);
    const ms = Math.max(dedupeMs, leastMs);
    this.#windows.keepFor(ms);
    this.#windows.set(id, now + ms, now);
  }

  endWindow(id: string, now: number): void {
    this.#windows.set(id, 0, now);
  }

  /** Call when a job is cleared: unless another job holds its id, the id is free at once. */
  free({ id, dedupeMs, unique }: IdHolder, isDead: boolean, now: number): void {
    if (dedupeMs === undefined) return;
    if (!isDead) this.#count(id, unique, -1);
    this.endWindow(id, now);
  }

  #count(id: string, unique: IdHolder["unique"], change: 1 | -1): void {
    const holders = unique === undefined ? this.#untilEnd : this.#untilStart;
    const count = (holders.get(id) ?? 0) + change;
    if (count > 0) holders.set(id, count);
    else holders.delete(id);
  }
}
