/**
 * The version of the data that Eddy stores in Redis.
 *
 * @module
 */

/**
 * The field `format` of a queue's hash. A queue without it has format 1. Raise it when older scripts would
 * misread the new data: every script refuses a queue whose format it does not know. Formats 2 and 3
 * only add to the data, so the first script that changes an older queue just sets the number.
 */
export const FORMAT = 3;

/**
 * The format of a queue once one of its runs has a key of its own: see `scripts/storage/tails.ts` and
 * `scripts/storage/record_writes.ts`. Other queues keep {@linkcode FORMAT}, so earlier releases can use them.
 */
export const SPREAD_FORMAT = 4;

/**
 * Stands in for {@linkcode FORMAT} while a script works. Only a stopped one leaves it: see
 * `scripts/base/undo_log.ts`.
 */
export const LOGGED_FORMAT = 2;

/** The code of that error reply. The queue's format follows it. */
export const NEWER_FORMAT = "EDDYFORMAT";
