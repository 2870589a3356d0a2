/**
 * The adapters' door to the core. They import the two contracts directly, and everything else from here.
 *
 * This module is private. Every adapter loads it, so it must not reach the producer, the worker or workflows.
 *
 * @module
 */
export { byteLength } from "../../src/define/body.ts";
export { SEED_HEADER, TAKEN_HEADER } from "../../src/define/checked.ts";
export type { EnqueueOptions, QueueRef } from "../../src/define/enqueue_options.ts";
export { lostResult } from "../../src/define/result.ts";
export {
  type Diagnostics,
  type Finding,
  failed,
  ok,
  skipped,
  warning,
} from "../../src/diagnostics.ts";
export {
  BrokerError,
  BrokerRefusedError,
  IdTakenError,
  InvalidOptionError,
  NotSupportedError,
  QueueAbsentError,
  TooLargeError,
} from "../../src/errors.ts";
export {
  checkAndEncodeSync,
  EXPIRES_HEADER,
  hasExpired,
  sizesWithin,
} from "../../src/job/enqueue/new_jobs.ts";
export { isOtherKey, withoutTakenId } from "../../src/job/enqueue/taken_ids.ts";
export {
  NO_MEMBERS,
  readCounts,
  readMembership,
  withHeader,
  writeCounts,
} from "../../src/job/groups/headers.ts";
export { ALL_RUNS_PREFIX } from "../../src/job/list/entries.ts";
export { OWNERS, RUN_PREFIX } from "../../src/job/pages.ts";
export {
  FIELDS_PAST_EXPIRY,
  fromSavedFollowUp,
  readSaved,
  type Saved,
  toSavedFollowUp,
} from "../../src/job/saved.ts";
export { failureMessage, parentOf } from "../../src/job/waits/answers.ts";
export { FIRST_RENEWAL_SHARE, leaseMarginMs } from "../../src/loop/lease_times.ts";
export { shownId, storedId } from "../../src/names.ts";
export { hasRate } from "../../src/port/rules.ts";
export { ALL_STATES, isUnfinished, NOT_DONE, UNFINISHED } from "../../src/port/states.ts";
export { rootCause } from "../../src/root_cause.ts";
export { allEnded, asError, fullJitter, ignoreRejection } from "../../src/util/async.ts";
export { fromBase64, fromBase64Url, toBase64 } from "../../src/util/base64.ts";
export { hashOf } from "../../src/util/hash.ts";
export { toHex } from "../../src/util/hex.ts";
export { doubledMs, jittered } from "../../src/util/jitter.ts";
export { Chain, Chained } from "../../src/util/linked_list.ts";
export { lowerCase, searchFor } from "../../src/util/search.ts";
export { SharedTimer, type Timeout } from "../../src/util/timers.ts";
export {
  callable,
  flag,
  having,
  isRecord,
  kindOf,
  LONGEST_TIMER_MS,
  milliseconds,
  oneOf,
  options,
  validate,
  whole,
} from "../../src/util/validate.ts";
