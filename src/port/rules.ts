/**
 * The part of the port that describes a queue's limits.
 *
 * @module
 */

/** How fast a queue's jobs may run, over all of its workers. The option `limits` of a handler sets this. */
export interface QueueRules {
  /** The most jobs that run at the same time. All jobs that leases hold count. Needs `limits`. */
  readonly running?: number | undefined;
  /** The most jobs that start in any period. Each delivery counts, also a released one. Needs `rate`. */
  readonly rate?: Rate | undefined;
  /** Rules for the jobs of each key. Needs `keys`. */
  readonly perKey?: KeyRules | undefined;
}

/**
 * No period of `perMs` has more than `jobs` deliveries, wherever it begins. An adapter makes the periods up
 * to 3 % longer, because workers start jobs a little after their claim.
 */
export interface Rate {
  readonly jobs: number;
  readonly perMs: number;
}

export interface KeyRules {
  /** The most jobs of a key that run at the same time. One that is ready counts too. */
  readonly running?: number | undefined;
  /** The jobs of a key start at even intervals. With 10 jobs per minute, one is ready every 6 seconds. */
  readonly rate?: Rate | undefined;
  /**
   * True if the jobs of a key run one by one, in the order in which they were enqueued or came due. The next
   * one waits until a job has ended, also while that job waits for a retry.
   */
  readonly ordered?: boolean | undefined;
}

/** True if the queue or its keys have a rate. */
export function hasRate(rules: QueueRules | undefined): boolean {
  return (rules?.rate ?? rules?.perKey?.rate) !== undefined;
}
