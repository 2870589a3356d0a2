/**
 * Sets and lists the limits of single keys, for producers, the HTTP API and commands.
 *
 * @module
 */
import {
  type Broker,
  type BrokerQueue,
  isFullQueue,
  type KeyLimit,
  type LimitedKey,
  MAX_LIMITED_KEYS,
} from "../broker.ts";
import { type KeyLimitOptions, limitSchemas } from "../define/limits.ts";
import { notSupported, TooLargeError } from "../errors.ts";
import { shownId, storedId } from "../names.ts";
import { options, validate, validateValue } from "../util/validate.ts";
import { ID } from "./enqueue/new_jobs.ts";

interface LimitTarget {
  readonly broker: Pick<Broker, "name">;
  readonly queue: BrokerQueue;
}

const LIMIT = options(limitSchemas().keyFields);
const FEATURE = "limits for single keys";

/** Checks the options of `jobs.limitKey`, and stores that limit. */
export function limitKey(target: LimitTarget, key: string, given: KeyLimitOptions = {}): Promise<void> {
  return storeKeyLimit(target, key, validate(LIMIT, given, purposeOf(target.queue)));
}

function purposeOf(queue: BrokerQueue): string {
  return `to limit a key of queue ${queue.name}`;
}

/** Replaces the limit of a key. Without `running` and `rate`, it removes the limit. */
export async function storeKeyLimit(
  { broker, queue }: LimitTarget,
  key: string,
  limit: KeyLimit,
): Promise<void> {
  if (!isFullQueue(queue)) throw notSupported(broker, FEATURE);
  const stored = storedId(validateValue("key", ID, key, purposeOf(queue)));
  if (await queue.limitKey(stored, (limit.running ?? limit.rate) === undefined ? undefined : limit)) return;
  throw new TooLargeError(
    `Queue ${queue.name} already has ${MAX_LIMITED_KEYS} keys with a limit of their own. Remove some, or change limits.perKey`,
  );
}

/** Returns the keys in alphabetical order. */
export async function limitedKeys({ broker, queue }: LimitTarget): Promise<LimitedKey[]> {
  if (!isFullQueue(queue)) throw notSupported(broker, FEATURE);
  return (await queue.limitedKeys())
    .map(({ key, ...limit }) => ({ key: shownId(key), ...limit }))
    .sort((a, b) => (a.key < b.key ? -1 : 1));
}
