import type { NewJob } from "../../src/broker.ts";
import { Remembered } from "../kit/remembered.ts";

/** A job that may hold its id. */
export interface IdHolder {
  readonly id: string;
  readonly key: string | undefined;
  /** How long its id stays taken after its end; `undefined` if it does not hold its id. */
  readonly dedupeMs: number | undefined;
  /** Set if the job holds its id only while it waits or is delayed. */
  readonly unique: NewJob["unique"];
}

type Holder = Pick<IdHolder, "key">;

/** The ids that keep other jobs out (see `NewJob.dedupe`). */
export class HeldIds {
  /** The jobs that hold an id until they have ended. There are several only after a redrive. */
  readonly #untilEnd = new Map<string, IdHolder[]>();
  /** The jobs that hold an id only while they wait. */
  readonly #untilStart = new Map<string, IdHolder[]>();
  /** Until when an id stays taken after its job ended. */
  readonly #windows = new Remembered<Holder & { readonly until: number }>(1);

  /** Returns the unfinished jobs that hold the id, or else the ended one within its window. */
  holdersOf(id: string, now: number): readonly Holder[] {
    const jobs = [...(this.#untilEnd.get(id) ?? []), ...(this.#untilStart.get(id) ?? [])];
    if (jobs.length > 0) return jobs;
    const window = this.#windows.get(id, now);
    return window !== undefined && window.until > now ? [window] : [];
  }

  isTaken(id: string, now: number): boolean {
    return this.holdersOf(id, now).length > 0;
  }

  isHeldUntilEnd(id: string): boolean {
    return this.#untilEnd.has(id);
  }

  /** Call when a job is enqueued or redriven. */
  hold(job: IdHolder): void {
    if (job.dedupeMs === undefined) return;
    const holders = this.#holdersLike(job);
    holders.set(job.id, [...(holders.get(job.id) ?? []), job]);
  }

  /** Call when a job is claimed. */
  start(job: IdHolder): void {
    if (job.unique !== undefined) this.free(job);
  }

  /** Call when a job is acked or becomes a dead letter: the window of its id begins. */
  end(job: IdHolder, now: number, leastMs = 0): void {
    const { id, key, dedupeMs, unique } = job;
    if (dedupeMs === undefined || unique !== undefined) return;
    this.#drop(job);
    const ms = Math.max(dedupeMs, leastMs);
    this.#windows.keepFor(ms);
    this.#windows.set(id, { key, until: now + ms }, now);
  }

  endWindow(id: string): void {
    this.#windows.delete(id);
  }

  /** Call when a job is cleared: unless another job holds its id, the id is free at once. */
  free(job: IdHolder): void {
    if (job.dedupeMs === undefined) return;
    this.#drop(job);
    this.endWindow(job.id);
  }

  #drop(job: IdHolder): void {
    const holders = this.#holdersLike(job);
    const others = holders.get(job.id)?.filter((one) => one !== job) ?? [];
    if (others.length > 0) holders.set(job.id, others);
    else holders.delete(job.id);
  }

  #holdersLike({ unique }: IdHolder): Map<string, IdHolder[]> {
    return unique === undefined ? this.#untilEnd : this.#untilStart;
  }
}
