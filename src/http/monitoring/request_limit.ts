/**
 * Reads as many queues as the platform's request limit allows.
 *
 * @module
 */
import type { Platform } from "../../platform.ts";

/** More requests than any broker needs to open a queue and count its jobs. */
const REQUESTS_PER_QUEUE = 8;

/**
 * Returns the results of `read` in order, up to the first queue for which the platform refuses a request.
 * Counting requests would stop too early, because sockets and Durable Objects have other limits than `fetch`.
 *
 * @param recover returns the result for any other error of `read`. By default it throws that error.
 * @throws the refusal if not even one queue was read.
 */
export async function readWithinLimit<T>(
  { limits, requestMeter }: Platform,
  names: readonly string[],
  read: (name: string) => Promise<T>,
  recover: (name: string, error: unknown) => Promise<T> = (_, error) => Promise.reject(error),
): Promise<T[]> {
  // Opening all queues at once could leave no request to count any. So batches start small, and double.
  const firstBatch = requestMeter ? Math.max(1, Math.floor(limits.requests / REQUESTS_PER_QUEUE)) : Infinity;
  const results: T[] = [];
  while (results.length < names.length) {
    const batch = names.slice(results.length, Math.max(firstBatch, 2 * results.length));
    for (const outcome of await Promise.allSettled(batch.map(read))) {
      if (outcome.status === "fulfilled") results.push(outcome.value);
      else if (!requestMeter?.isLimitError(outcome.reason))
        results.push(await recover(names[results.length] as string, outcome.reason));
      else if (results.length > 0) return results;
      else throw outcome.reason;
    }
  }
  return results;
}
