/**
 * The two ends of the platform's clock.
 *
 * @module
 */

export const NEVER = Number.POSITIVE_INFINITY;
/** A time that has come on any clock. A clock may start below zero. */
export const AT_ONCE = Number.NEGATIVE_INFINITY;
