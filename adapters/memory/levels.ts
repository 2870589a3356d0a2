import type { Priority, RawBody } from "../../src/broker.ts";
import { Fifo } from "./fifo.ts";
import { Heap } from "./heap.ts";

/** A priority as a number: 0 is high, 1 is normal, 2 is low. */
export type Level = 0 | 1 | 2;

/** A level with ready jobs is passed over at most this often in a row. */
const MOST_PASSED_OVER = 7;

const NAMES: readonly Priority[] = ["high", "normal", "low"];

export function levelOf(priority: Priority): Level {
  return priority === "high" ? 0 : priority === "normal" ? 1 : 2;
}

export function priorityOf(level: Level): Priority {
  return NAMES[level] as Priority;
}

/** A ready job. */
export interface ReadyJob {
  readonly level: Level;
  readonly body: RawBody;
  readonly saved?: string | undefined;
  /** Jobs of a level run in this order. A released job keeps its position. */
  position: number;
}

/**
 * The ready jobs of one level. All returned jobs have smaller positions than those in `arrived`, so they come
 * first.
 */
class ReadyLevel<J extends ReadyJob> {
  readonly arrived = new Fifo<J>();
  readonly returned = new Heap<J>((a, b) => a.position < b.position);

  get size(): number {
    return this.arrived.size + this.returned.size;
  }

  peek(): J | undefined {
    return this.returned.size > 0 ? this.returned.peek() : this.arrived.peek();
  }

  shift(): J | undefined {
    return this.returned.size > 0 ? this.returned.pop() : this.arrived.shift();
  }
}

/**
 * The ready jobs of a queue: high first, but no level starves.
 *
 * It does not use the rule of `adapters/kit/levels.ts`, because a test compares this adapter with the others.
 */
export class ReadyJobs<J extends ReadyJob> {
  readonly #levels = [new ReadyLevel<J>(), new ReadyLevel<J>(), new ReadyLevel<J>()] as const;
  /** How often each level was passed over since it last gave a job. */
  readonly #passedOver: [number, number, number] = [0, 0, 0];

  get size(): number {
    return this.#levels[0].size + this.#levels[1].size + this.#levels[2].size;
  }

  /** Returns the first job of the highest level that has one, and keeps it. */
  peek(): J | undefined {
    const [high, normal, low] = this.#levels;
    return high.peek() ?? normal.peek() ?? low.peek();
  }

  /** Adds a job behind the others of its level. Its position has to be the highest so far. */
  append(job: J): void {
    this.#levels[job.level].arrived.push(job);
  }

  /** Returns a job to its old place. */
  putBack(job: J): void {
    this.#levels[job.level].returned.push(job);
  }

  /**
   * Removes and returns up to `max` jobs, high first, then oldest first. Stops before a job that would exceed
   * `maxBytes`, but always takes the first. `before` counts the bytes of jobs that were taken before.
   */
  take(max: number, maxBytes?: number, before = 0): J[] {
    const taken: J[] = [];
    let mixed = false;
    let bytes = before;
    while (taken.length < max) {
      const level = this.#nextLevel();
      if (level === undefined) break;
      if (maxBytes !== undefined) {
        bytes += readyJobSize(this.#levels[level].peek() as J);
        if (bytes > maxBytes && before + taken.length > 0) break;
      }
      this.#gives(level);
      const job = this.#levels[level].shift() as J;
      if (taken.length > 0 && taken[0]?.level !== level) mixed = true;
      taken.push(job);
    }
    // The sort is stable, so the order within a level stays.
    return mixed ? taken.sort((a, b) => a.level - b.level) : taken;
  }

  /**
   * Returns the first `limit` jobs in order, and keeps them. `others` come behind the jobs of their level.
   */
  first(limit: number, others: readonly J[]): J[] {
    const found = this.#levels.flatMap(({ returned, arrived }, number) => [
      ...returned.sorted(),
      ...arrived.first(limit),
      ...others.filter((job) => job.level === number),
    ]);
    return found.slice(0, limit);
  }

  /** Returns all jobs, in no particular order. */
  *all(): Iterable<J> {
    for (const { arrived, returned } of this.#levels) {
      yield* arrived.first(arrived.size);
      yield* returned.sorted();
    }
  }

  /** Removes a job. Returns false if it is not here. */
  delete(job: J): boolean {
    const { arrived, returned } = this.#levels[job.level];
    return returned.delete(job) || arrived.delete(job);
  }

  clear(): void {
    for (const level of this.#levels) {
      level.arrived.clear();
      level.returned.clear();
    }
  }

  #nextLevel(): Level | undefined {
    const [high, normal, low] = this.#levels;
    const hasNormal = normal.size > 0;
    const hasLow = low.size > 0;
    const passed = this.#passedOver;
    if (hasNormal && passed[1] >= MOST_PASSED_OVER) return 1;
    if (hasLow && passed[2] >= MOST_PASSED_OVER) return 2;
    if (high.size > 0) return 0;
    if (hasNormal) return 1;
    return hasLow ? 2 : undefined;
  }

  /** Counts the levels that are passed over when this one gives a job. */
  #gives(level: Level): void {
    const [, normal, low] = this.#levels;
    const passed = this.#passedOver;
    if (normal.size === 0 || level === 1) passed[1] = 0;
    else if (level < 1) passed[1] += 1;
    if (low.size === 0 || level === 2) passed[2] = 0;
    else passed[2] += 1;
  }
}

export function readyJobSize({ body, saved = "" }: ReadyJob): number {
  return (typeof body === "string" ? body.length : body.byteLength) + saved.length;
}
