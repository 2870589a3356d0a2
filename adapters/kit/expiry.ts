/**
 * Finds the expired jobs of a claim, which use none of the queue's rate.
 *
 * The broker decides by its own clock, and marks their deliveries. Otherwise a worker whose clock is behind
 * would start jobs that nobody has counted.
 *
 * @module
 */
import type { Delivery } from "../../src/broker.ts";
import { FIELDS_PAST_EXPIRY, hasExpired } from "./core.ts";

/**
 * True if a worker is sure to drop the job once it is marked.
 *
 * @param now Unix milliseconds of the broker's clock.
 */
export function willBeDropped(job: Pick<Delivery, "headers" | "enqueuedAt" | "saved">, now: number): boolean {
  return hasExpired(job, now) && !FIELDS_PAST_EXPIRY.some((name) => job.saved?.includes(`"${name}":`));
}

export function markExpired(deliveries: readonly Delivery[], now: number): Delivery[] {
  return deliveries.map((one) => (willBeDropped(one, now) ? { ...one, isExpired: true } : one));
}
