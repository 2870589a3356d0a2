/**
 * The version of the data that Eddy stores in Redis.
 *
 * @module
 */

/**
 * The field `format` of a queue's hash. A queue without it has format 1. Raise it when older scripts would
 * misread the new data: every script refuses a queue whose format it does not know. Formats 2 to 4
 * only add to the data, so the first script that changes an older queue just sets the number.
 */
export const FORMAT = 4;

/** The code of that error reply. The queue's format follows it. */
export const NEWER_FORMAT = "EDDYFORMAT";
