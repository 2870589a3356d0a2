/**
 * Building blocks for adapters. The page `docs/reference/write-an-adapter.md` shows how to use them.
 *
 * The contract itself, {@linkcode Broker}, is in `src/broker.ts`.
 *
 * @module
 */
export type {
  Broker,
  BrokerLimits,
  BrokerQueue,
  Capability,
  ClaimReply,
  ClaimRequest,
  ClearedState,
  Delivery,
  Enqueued,
  ExchangeReply,
  ExchangeRequest,
  FindOptions,
  FollowUp,
  HistoryWrite,
  JobState,
  KeepDone,
  KeyLimit,
  KeyRules,
  LimitedKey,
  MovedBatch,
  MovedJob,
  NewJob,
  PeekedJob,
  PeekOptions,
  Priority,
  QueueOverview,
  QueueRules,
  QueueSettings,
  QueueSizes,
  Rate,
  RawBody,
  RenewResult,
  Save,
  Settlement,
  SettleResult,
  Verdict,
  Watch,
} from "../../src/broker.ts";
export {
  isHeaderName,
  isHeaderValue,
  isJobId,
  // Adapters rely on the names that this accepts having no dots or colons.
  isPlainQueueName as isQueueName,
  MAX_ERROR_LENGTH,
} from "../../src/broker.ts";
export { BrokerError, BrokerRefusedError, QueueAbsentError } from "../../src/errors.ts";
export { MAX_HISTORY_ENTRIES, SUMMARIZE_EVERY } from "../../src/port/history.ts";
export * from "../../src/port/signals.ts";
export { fromBase64, toBase64 } from "../../src/util/base64.ts";
export { searchFor } from "../../src/util/search.ts";
export { type BrokerState, checkedQueue, closedError } from "./checked_queue.ts";
export { writeHistory } from "./history.ts";
export {
  type Level,
  levelOf,
  MOST_PASSED_OVER,
  type PerLevel,
  priorityOf,
  type Share,
  shareOut,
} from "./levels.ts";
export { looseLimits } from "./offers.ts";
export { REMEMBER_LEASE_MS, REMEMBER_REQUEST_MS, Remembered } from "./remembered.ts";
