/**
 * The times of a handler that can be written as durations, such as `timeout: "5m"`.
 *
 * @module
 */

import type { KeyLimit, QueueRules } from "../broker.ts";
import type { Duration, DurationNames } from "../util/duration.ts";
import {
  BACKOFF_DURATIONS,
  type BackoffFunction,
  type BackoffFunctionInput,
  type BackoffInput,
} from "./backoff_options.ts";
import type { HandlerOptions, KeepDoneOptions } from "./options.ts";

type WithRate<Rules> = Omit<Rules, "rate" | "perKey"> & {
  /** The most jobs that start in a period, such as `{ jobs: 100, per: "1 minute" }`. */
  readonly rate?: QueueRules["rate"] | { readonly jobs: number; readonly per: Duration };
};

/** The limit that `limitKey` gives a key. A field that is left out falls back on `limits.perKey`. */
export type KeyLimitOptions = WithRate<KeyLimit>;

/** The options that `handle` takes: {@linkcode HandlerOptions}, with times also as durations. */
export interface HandlerOptionsInput extends Omit<HandlerOptions, "limits" | "backoff"> {
  /** How long an attempt may take before its signal is aborted, such as `"5m"`. Default: no limit. */
  readonly timeout?: Duration;
  /** How long a job stays with a worker that has stopped renewing it. Default 30 seconds. */
  readonly lease?: Duration;
  readonly backoff?: BackoffInput | BackoffFunction | BackoffFunctionInput;
  /**
   * Keeps finished jobs and their results for `jobs.find` and `jobs.result`. `for` defaults to an hour.
   * Without this option, a job is deleted when it is done.
   */
  readonly keepDone?: KeepDoneOptions & { readonly for?: Duration };
  /** Deletes the dead letters that are older than `for`, or beyond the newest `most`. Default: all stay. */
  readonly keepDead?: KeepDoneOptions & { readonly for?: Duration };
  /** Limits over all workers of the queue. See {@linkcode HandlerOptions.limits}. */
  readonly limits?: WithRate<QueueRules> & {
    readonly perKey?: WithRate<NonNullable<QueueRules["perKey"]>> | undefined;
  };
}

const RATE: DurationNames = { per: "perMs" };
export const KEY_LIMIT_DURATIONS: DurationNames = { rate: RATE };
export const LIMIT_DURATIONS: DurationNames = { rate: RATE, perKey: KEY_LIMIT_DURATIONS };
export const HANDLER_DURATIONS: DurationNames = {
  timeout: "timeoutMs",
  lease: "leaseMs",
  backoff: BACKOFF_DURATIONS,
  keepDone: { for: "forMs" },
  keepDead: { for: "forMs" },
  limits: LIMIT_DURATIONS,
};
