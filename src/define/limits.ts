/**
 * The limits of a queue and of its keys, as users write them. Their schemas return the broker's rules.
 *
 * @module
 */

import * as v from "valibot";
import type { KeyLimit, QueueRules, Rate } from "../broker.ts";
import { type Duration, duration } from "../util/duration.ts";
import { flag, options, whole } from "../util/validate.ts";

type WithRate<Rules> = Omit<Rules, "rate" | "perKey"> & {
  /** The most jobs that start in a period, such as `{ jobs: 100, per: "1 minute" }`. */
  readonly rate?: { readonly jobs: number; readonly per: Duration } | undefined;
};

/** The limit that `limitKey` gives a key. A field that is left out falls back on `limits.perKey`. */
export type KeyLimitOptions = WithRate<KeyLimit>;

/** The option `limits` of a handler. */
export type LimitOptions = WithRate<QueueRules> & {
  readonly perKey?: WithRate<NonNullable<QueueRules["perKey"]>> | undefined;
};

/**
 * Returns the fields of one key's limit, and the schema of a queue's limits.
 *
 * @param rateOptions makes the schema of a rate from its fields. The HTTP API has its own.
 */
export function limitSchemas(rateOptions: typeof options = options) {
  const rate = v.pipe(
    rateOptions({ jobs: whole(1), per: duration(1) }),
    v.transform(({ jobs, per }): Rate => ({ jobs, perMs: per })),
  );
  const keyFields = { running: v.optional(whole(1)), rate: v.optional(rate) };
  const perKey = options({ ...keyFields, ordered: v.optional(flag) });
  return { keyFields, limits: options({ ...keyFields, perKey: v.optional(perKey) }) };
}
