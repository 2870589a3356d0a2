/**
 * Flags with which each statement declares what it uses. A Durable Object's buffer acts on them, and never
 * reads a statement's text. `tests/brokers/sqlite/uses.test.ts` compares them with what SQLite does.
 *
 * @module
 */
import type { SqlDriver } from "../connection/driver.ts";

export const NOTHING_BUFFERED = 0;
/** `eddy_jobs`, unless only through an index of delayed jobs, dead letters, turns or urgent jobs. */
export const JOBS = 1;
export const LEASES = 2;
export const SEEN = 4;
/** The columns of `eddy_queues` and `eddy_history` that `BufferedQueueColumns` lists. */
export const QUEUES = 8;
/** Adds one job. The first parameters are its queue and its state. */
export const ADDS = 16;
/** Returns the ready jobs that it holds. The first parameter is their queue. */
export const CLAIMS = 32;
/** Updates or deletes one job. The last parameter is its `seq`. */
export const UPDATES = 64;
export const DELETES = 128;
/** Changes jobs in another way, so they have to be counted again. */
export const RECOUNTS = 256;

export type Prepare = SqlDriver["prepare"];
export type Using = (uses: number) => Prepare;
export type Preparer = { prepare: Prepare; using?: Using };

/** Returns a `prepare` for statements with these flags. Only a driver with a buffer receives them. */
export function preparing(driver: Preparer, uses: number): Prepare {
  return driver.using?.(uses) ?? ((sql) => driver.prepare(sql));
}
