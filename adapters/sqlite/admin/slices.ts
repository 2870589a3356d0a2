import { elapse } from "../connection/busy_wait.ts";
import type { SqlRow } from "../connection/driver.ts";
import type { Tables } from "../tables/statements.ts";

/** The most jobs in one transaction of a `clear` or `redrive`, so that other verbs do not wait for long. */
const ROWS_PER_SLICE = 1000;

/** The most bytes in a slice of a `clear` or `redrive`. The slice ends with the job that exceeds this. */
export const BYTES_PER_SLICE = 4 * 1024 * 1024;

/** Runs one transaction. */
type TransactionRunner = <T>(fn: (tables: Tables, now: number) => T) => Promise<T>;

/**
 * Runs transactions in turn, with as many jobs in each as possible. If the disk is full it tries fewer, down
 * to one, because deleting also needs some space.
 */
export class Slices {
  readonly #write: TransactionRunner;
  readonly #isFull: (error: unknown) => boolean;
  #rows = ROWS_PER_SLICE;

  constructor(write: TransactionRunner, isFull: (error: unknown) => boolean) {
    this.#write = write;
    this.#isFull = isFull;
  }

  /** Runs the next transaction. `fn` gets the most jobs that it may use, and may be called again. */
  async next<T>(most: number, fn: (tables: Tables, now: number, rows: number) => T): Promise<T> {
    for (;;) {
      const rows = Math.min(this.#rows, most);
      try {
        const result = await this.#write((tables, now) => fn(tables, now, rows));
        this.#rows = Math.min(ROWS_PER_SLICE, this.#rows * 2);
        return result;
      } catch (error) {
        if (rows === 1 || !this.#isFull(error)) throw error;
        this.#rows = Math.ceil(rows / 10);
      }
    }
  }

  /** Repeats a step until it finds no more jobs or has done `most`. Returns the number of jobs. */
  async all(most: number, step: (tables: Tables, now: number, rows: number) => number): Promise<number> {
    let done = 0;
    while (done < most) {
      const beganAt = performance.now();
      const count = await this.next(most - done, step);
      if (count === 0) break;
      done += count;
      // Pause for as long as the step took, so that waiting processes find the database free.
      await elapse(performance.now() - beganAt);
    }
    return done;
  }
}

/** Calls `get` for each row until the bytes that it returns reach `most`. Returns the number of rows. */
export function inSlice(
  rows: readonly SqlRow[],
  statement: { get(seq: number): SqlRow | undefined },
  most = BYTES_PER_SLICE,
): number {
  let bytes = 0;
  for (const [i, row] of rows.entries()) {
    bytes += Number(statement.get(Number(row.seq))?.bytes ?? 0);
    if (bytes >= most) return i + 1;
  }
  return rows.length;
}
