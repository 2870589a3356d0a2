/**
 * The promises that worlds check. Each has a name, so that shrinking a world keeps the same violation.
 *
 * @module
 */

/** The promises, by name. */
export const PROMISES = {
  // The broker's.
  wrongAnswer: "a verb returns what the contract says",
  twoHolders: "a job never has two live holders by the broker's clock",
  deliveredAfterEnd: "a job that was acked or dead-lettered is never delivered again",
  wrongAttempt: "attempts are exact: each delivery uses one, and a release returns it",
  wrongSuspect: "a job is a suspect exactly if one of its workers vanished",
  wrongOrder: "within a level, released jobs go first, and then the oldest",
  starved: "no level starves",
  stranded: "a short claim leaves no job that could be claimed",
  lateFence: "a verdict with an expired lease changes nothing",
  duplicate: "an id is accepted once until its job and the dedupe window have ended",
  bodyChanged: "a body arrives as it was enqueued",
  tooManyRunAtOnce: "all workers together hold no more jobs than the queue's rules allow",
  tooManyInPeriod: "no period has more deliveries than the queue's rules allow",
  keyOrder: "with `ordered`, no job of a key starts before all earlier ones have ended",
  unfairTurns: "keys take turns: each has at most one ready job",
  notLatest: "with `latest`, a job that was replaced never runs",
  savedLost: "a delivery has the newest text that was saved with its job",
  // The loop's.
  claimAfterStop: "nothing is claimed after a stop",
  startAfterStop: "nothing starts after a stop",
  startAfterLoss: "no job with an expired lease starts",
  startAfterCancel: "no job starts that was cancelled while it waited",
  wrongFollowUps: "follow-ups exist if and only if their job was acked",
  wrongGroup: "the last job of a group exists once, if and only if all others are done",
  resultLost: "a result that was kept can be read",
  startedTwice: "a delivery starts once",
  startOrder: "deliveries start in the order in which they came",
  tooManyRunning: "no more handlers run than concurrency allows",
  overlappingClaims: "two claims at one queue by one worker never overlap",
  claimWithoutSlot: "nothing is claimed without a free slot, except one batch ahead",
  aheadInDrain: "a drain with a tight budget claims nothing ahead",
  tooManyHeld: "no more jobs are held than the limits allow",
  unjustVerdict: "a verdict fits the handler's end",
  twoVerdicts: "a delivery has one verdict",
  verdictAfterLoss: "no verdict is sent for a lost lease",
  racingRenewal: "a renewal in flight and the settling of its lease never race",
  claimAfterRefusal: "a broker that refused is not claimed from again",
  lateAbort: "a handler is aborted before the broker ends its lease",
  lastChanceNotAlone: "a suspect on its last attempt, or from its fourth on, runs with nothing else held",
  tookNeighbour: "a job that kills its worker harms no other job",
  deadUnjustly: "a dead letter has the right reason",
  heldAfterEnd: "after a stop or a drain nothing is held, not even jobs of abandoned handlers",
  stopUnbounded: "a stop takes a limited time",
  startUnbounded: "a start takes a limited time",
  requestAfterEnd: "nothing is sent after a stop or a drain has resolved",
  overBudget: "a drain keeps to its budget",
  wrongReport: "a drain's report is correct",
  leaseNotRenewed: "a handler's lease is renewed while its broker answers and its host runs",
  attemptLost: "no drain lets a lease expire without faults, or for a short outage",
  chargedUnjustly: "a job that fits a drain's whole budget loses no attempt to a budget",
  stuckPrefetch: "a prefetched job that has no slot after about a second is released",
  earlyRelease: "a prefetched job is not released before that second",
  reclaimedBusy: "after such a release, nothing is claimed until a slot is free",
  successRejected: "a handler's success is acked, however long its clean-up takes",
  succeededButDead: "a job whose handler succeeded is not left as a dead letter",
  lateRetry: "a job that timed out is retried when its handler ends",
  upkeepBehind: "drains delete dead letters as fast as jobs die",
  deletedUnjustly: "a worker deletes a dead letter only for `keepDead`, and redrives it only after a success",
  waitsForBlocked: "a drain does not wait for a blocked run",
  uncoveredStart:
    "the budget covers each job that starts and all running ones, at the highest recent cost but a lone extreme",
  cutShort: "a drain finishes its jobs, unless one costs more than it had to expect",
  noFirstJob: "a drain's first job always starts",
  aloneInVain: "with ample requests, no job runs alone before one was cut short",
  gaveUp: "a drain outlasts a short outage, also while it opens its queues",
  silentOutage: "a drain throws if its broker stays away",
  noBackoff: "failed requests are retried with backoff",
  droppedHandler: "a drain that gives up lets its handlers finish while their leases last",
  idling: "a drain never idles without a job to wait for",
  unhandledRejection: "no rejection is unhandled",
  threw: "nothing throws unexpectedly",
  // An object's.
  attemptFailed: "while the broker answers, no attempt of a healthy job fails",
  effectRepeated: "while the broker answers, no call is sent twice",
  occurrenceMissed: "without a fault, each occurrence of a schedule gets its job",
  quickJobWaits: "a quick queue's job waits for at most one slow call",
  queueStarved: "a queue with a due job and a free slot waits for at most one slow call",
  burst: "slow calls do not bunch the calls of a queue with a rate",
  queueForgotten: "after a fault, each due job starts by the next cron",
  scheduleStopped: "after a fault, each schedule goes on by the next cron",
  // The world's.
  lostJob: "every accepted job is acked or dead-lettered in the end",
  notAccepted: "a confirmed enqueue has added its job",
  noProgress: "after the faults, all jobs end in a limited time",
  slowStart: "an idle worker starts a new job soon",
  heldAtEnd: "nothing is held at the end",
  livelock: "the world has no endless loop",
  notCalm: "without faults, no lease is lost and no job runs again without a cause",
} as const;

export type Promised = keyof typeof PROMISES;

export class Violation extends Error {
  override name = "Violation";
  readonly promised: Promised;
  /** The world's time. */
  readonly atMs: number;

  constructor(promised: Promised, atMs: number, what: string) {
    super(`${promised} (${PROMISES[promised]}), at ${atMs} ms: ${what}`);
    this.promised = promised;
    this.atMs = atMs;
  }
}

/** Reports a violation. The world ends after the current event. */
export type Fail = (promised: Promised, what: string) => void;
