/**
 * The part of the port that describes a queue's limits. Full only.
 *
 * @module
 */

/** How fast a queue's jobs may run, over all of its workers. The option `limits` of a handler sets this. */
export interface QueueRules {
  /** The most jobs that run at the same time. All jobs that leases hold count. */
  readonly running?: number | undefined;
  /**
   * The most jobs that start in any period. Each delivery counts, also a released one. Eddy's own adapters may
   * leave out expired jobs.
   */
  readonly rate?: Rate | undefined;
  /** Rules for the jobs of each key. */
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

/** The limit of one key. Each field replaces that of `perKey`, but `ordered` still allows only one job. */
export interface KeyLimit extends Pick<KeyRules, "running" | "rate"> {}

export interface LimitedKey extends KeyLimit {
  readonly key: string;
}

/** The most keys of a queue that have a limit of their own. One reply lists them all. */
export const MAX_LIMITED_KEYS = 1_000;

/** The methods for the limits of single keys. */
export interface KeyLimitMethods {
  /**
   * Replaces the limit of a key, or removes it. It stays whatever rules `open` brings, and whether or not the
   * key has jobs. Returns false and changes nothing if 1,000 other keys have one.
   *
   * A higher limit makes the key's next job ready at once. A looser rate does so after one of its intervals at
   * the latest.
   *
   * Once a queue has had such a limit, no claim takes a job while `running` jobs of its key are held. A ready
   * job that a claim passes over for this reason joins the end of its key's line. That never happens under
   * `ordered`.
   *
   * @param limit has at least one field.
   */
  limitKey(key: string, limit?: KeyLimit): Promise<boolean>;

  /** Returns the keys that have a limit, in any order. */
  limitedKeys(): Promise<readonly LimitedKey[]>;
}

/** True if one job's end may let another start. */
export function limitsRunning(rules: QueueRules | undefined): boolean {
  return (rules?.running ?? rules?.perKey) !== undefined;
}

/** True if the queue or its keys have a rate. */
export function hasRate(rules: QueueRules | undefined): boolean {
  return (rules?.rate ?? rules?.perKey?.rate) !== undefined;
}
