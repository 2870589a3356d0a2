/**
 * Moves the limits of single keys.
 *
 * @module
 */
import { type FullQueue, MAX_LIMITED_KEYS } from "../broker.ts";
import { BrokerRefusedError, InvalidOptionError, TooLargeError } from "../errors.ts";
import type { MovingQueue } from "../job/groups/moving.ts";

/**
 * Call before the first job moves. A limit that the new broker has for the same key stays. Returns the keys
 * whose limits the old broker no longer needs.
 */
export async function copyKeyLimits(
  { source, target }: MovingQueue,
  warn: (text: string) => void,
): Promise<string[]> {
  const limits = await source.limitedKeys();
  if (limits.length === 0) return [];
  const known = new Set((await target.limitedKeys()).map(({ key }) => key));
  const copied: string[] = [];
  const refusals = new Set<string>();
  for (const { key, ...limit } of limits) {
    try {
      if (!known.has(key) && !(await target.limitKey(key, limit)))
        throw new TooLargeError(
          `Queue ${source.name} has more than ${MAX_LIMITED_KEYS} keys with a limit of their own at both brokers together. Remove some`,
        );
      copied.push(key);
    } catch (error) {
      if (!(error instanceof InvalidOptionError || error instanceof BrokerRefusedError)) throw error;
      refusals.add(error.message);
    }
  }
  for (const why of refusals) warn(`Some limits of single keys stay at the old broker. ${why}`);
  return copied;
}

/** Call after the last job has moved. Otherwise a later move would bring back limits that were removed. */
export async function dropKeyLimits(source: FullQueue, keys: readonly string[]): Promise<void> {
  for (const key of keys) await source.limitKey(key);
}
