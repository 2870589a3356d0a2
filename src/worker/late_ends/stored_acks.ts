/**
 * Stores the ack of a late success with its job, as a signal. An ack needs a lease, so the worker that claims
 * the job next sends it.
 *
 * @module
 */
import type { Delivery, Signal, Verdict } from "../../broker.ts";
import { fromSavedFollowUp, toSavedFollowUp } from "../../job/saved.ts";

/** The name includes the time of the enqueue, so that a later job with the same id ignores the signal. */
function nameFor({ enqueuedAt }: Delivery): string {
  return `~ack~${Math.floor(enqueuedAt)}`;
}

export function ackSignal(delivery: Delivery, ack: Verdict): Signal {
  return [nameFor(delivery), JSON.stringify({ ...ack, enqueue: ack.enqueue?.map(toSavedFollowUp) })];
}

export function storedAck(delivery: Delivery): Verdict | undefined {
  const signal = delivery.signals?.find(([name, value]) => value[0] === "{" && name === nameFor(delivery));
  if (signal === undefined) return undefined;
  const { enqueue, ...ack } = JSON.parse(signal[1]);
  return enqueue ? { ...ack, enqueue: enqueue.map(fromSavedFollowUp) } : ack;
}
