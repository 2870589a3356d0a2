import type { KeyLimit, KeyRules, Rate } from "../../src/broker.ts";
import { nextOfKeyAt } from "../kit/rate.ts";
import { Remembered } from "../kit/remembered.ts";
import { Fifo } from "./fifo.ts";

/** A job that may have a key. */
export interface Keyed {
  readonly key: string | undefined;
  /**
   * True from the time when the job is up next until it has ended. Without the rule `ordered`, a retry ends
   * its turn, too.
   */
  inTurn: boolean;
  /** Jobs run in this order. */
  readonly position: number;
}

/** The jobs of one key. */
interface Line<J> {
  readonly waiting: Fifo<J>;
  /** How many jobs are in turn. */
  inTurn: number;
  /** How many of them are not held. */
  upNext: number;
}

/** Decides which jobs of each key are in turn. The others wait in the line of their key. */
export class KeyTurns<J extends Keyed> {
  readonly #lines = new Map<string, Line<J>>();
  /** The last claim of each key, if keys have a rate: its time, the rate then, and the next job's time. */
  readonly #lastClaims = new Remembered<{ at: number; rate: Rate; nextAt: number }>(1);
  rules: KeyRules = {};
  /** The limits of single keys. Undefined until the queue has had one. */
  limits: Map<string, KeyLimit> | undefined;
  #waiting = 0;

  /** The number of jobs that wait in a line. */
  get waiting(): number {
    return this.#waiting;
  }

  /** Returns the waiting job with the lowest position, and keeps it. Takes time for each key. */
  peek(): J | undefined {
    let first: J | undefined;
    for (const { waiting } of this.#lines.values()) {
      const next = waiting.peek();
      if (next !== undefined && !(first !== undefined && first.position <= next.position)) first = next;
    }
    return first;
  }

  /** Adds a job to the end of its key's line. */
  wait(job: J): void {
    this.#lineOf(job).waiting.push(job);
    this.#waiting += 1;
  }

  /**
   * Takes the next job of this key out of its line, if there is one and it is its turn. Returns it, and when
   * it may be ready.
   */
  takeNext(key: string, now: number): { job: J; at: number } | undefined {
    const line = this.#lines.get(key);
    if (line === undefined) return undefined;
    const isFree = line.upNext === 0 && line.inTurn < this.#maxRunning(key);
    const job = isFree ? line.waiting.shift() : undefined;
    if (job === undefined) {
      if (line.inTurn === 0 && line.waiting.size === 0) this.#lines.delete(key);
      return undefined;
    }
    this.#waiting -= 1;
    job.inTurn = true;
    line.inTurn += 1;
    line.upNext += 1;
    return { job, at: this.readyAt(key, now) };
  }

  /** Call when a job in turn was claimed. */
  claimed(job: J, now: number): void {
    this.#lineOf(job).upNext -= 1;
    const key = job.key as string;
    const rate = this.#rateOf(key);
    if (rate === undefined) return;
    this.#lastClaims.keepFor(2 * rate.perMs);
    const nextAt = nextOfKeyAt(rate, this.#pacedUntil(key, now), now);
    this.#lastClaims.set(key, { at: now, rate, nextAt }, now);
  }

  /** True if as many jobs of this job's key are held as may run. */
  isFull(job: J): boolean {
    const { inTurn, upNext } = this.#lineOf(job);
    return inTurn - upNext >= this.#maxRunning(job.key as string);
  }

  /** True if a ready job must not be claimed, because the limit of its key was lowered. */
  isOverLimit(job: J): boolean {
    return this.limits !== undefined && job.key !== undefined && !this.rules.ordered && this.isFull(job);
  }

  /** Call when a job was claimed whatever its place and its key's rate. */
  claimedEarly(job: J): void {
    const line = this.#lineOf(job);
    if (job.inTurn) line.upNext -= 1;
    else line.inTurn += 1;
    job.inTurn = true;
  }

  /** Call when a held job returned to the queue and keeps its turn. */
  returned(job: J): void {
    this.#lineOf(job).upNext += 1;
  }

  /** Ends a job's turn. `wasHeld` is false if it was ready or delayed. */
  end(job: J, wasHeld: boolean): void {
    const line = this.#lineOf(job);
    job.inTurn = false;
    line.inTurn -= 1;
    if (!wasHeld) line.upNext -= 1;
  }

  /** Returns all waiting jobs, in no particular order. */
  *all(): Iterable<J> {
    for (const { waiting } of this.#lines.values()) yield* waiting.first(waiting.size);
  }

  /** Removes a job from the line of its key. */
  delete(job: J): void {
    if (this.#lineOf(job).waiting.delete(job)) this.#waiting -= 1;
  }

  /** Empties all lines. Jobs that are in turn keep it. */
  clear(): void {
    for (const { waiting } of this.#lines.values()) waiting.clear();
    this.#waiting = 0;
  }

  /** Returns when the present rate lets the next job of a key be ready, at the earliest now. */
  readyAt(key: string, now: number): number {
    return Math.max(now, Math.ceil(this.#pacedUntil(key, now)));
  }

  #maxRunning(key: string): number {
    return this.rules.ordered ? 1 : (this.limits?.get(key)?.running ?? this.rules.running ?? Infinity);
  }

  #rateOf(key: string): Rate | undefined {
    return this.limits?.get(key)?.rate ?? this.rules.rate;
  }

  #pacedUntil(key: string, now: number): number {
    const rate = this.#rateOf(key);
    const last = this.#lastClaims.get(key, now);
    if (rate === undefined || last === undefined) return 0;
    const isLooser = rate.perMs / rate.jobs < last.rate.perMs / last.rate.jobs;
    return isLooser ? Math.min(last.nextAt, nextOfKeyAt(rate, last.at, last.at)) : last.nextAt;
  }

  #lineOf({ key }: J): Line<J> {
    let line = this.#lines.get(key as string);
    if (line === undefined) {
      line = { waiting: new Fifo<J>(), inTurn: 0, upNext: 0 };
      this.#lines.set(key as string, line);
    }
    return line;
  }
}
