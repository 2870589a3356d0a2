/**
 * Judges a key's rate on the real clock. A broker counts a start at some time between the claim's request and
 * the handler's call. A busy machine widens that span, and so causes no false alarm.
 *
 * @module
 */
import type { Broker } from "../../../../src/broker.ts";

/** Times are Unix milliseconds. */
export interface Start {
  readonly name: string;
  readonly from: number;
  readonly to: number;
}

/** Brokers and tests round their times to milliseconds. */
export const ROUNDING_MS = 2;

/** Reports each delivery with the time at which its claim was first sent. */
export function timingClaims(broker: Broker, onDelivery: (delivery, sentAt: number) => void): Broker {
  const open = broker.queue.bind(broker);
  broker.queue = (name, settings) => {
    const queue = open(name, settings);
    const claim = queue.claim.bind(queue);
    const times = new Map<string, number>();
    queue.claim = async (request) => {
      const sentAt = times.get(request.leaseId) ?? Date.now();
      times.set(request.leaseId, sentAt);
      const reply = await claim(request);
      for (const { id } of reply.deliveries) onDelivery({ id, leaseId: request.leaseId }, sentAt);
      return reply;
    };
    return queue;
  };
  return broker;
}

/** Describes the starts of one key that certainly came too close together. */
export function rateFaults(starts: readonly Start[], { jobs, per }: { jobs: number; per: number }): string[] {
  const sorted = starts.toSorted((a, b) => a.to - b.to);
  return [...new Set(starts.map(({ from }) => from))].flatMap((from) => {
    const later = sorted.filter((one) => one.from >= from);
    const early = later.findIndex(({ to }, at) => to + ROUNDING_MS < from + Math.floor(at / jobs) * per);
    if (early < 0) return [];
    const names = later.slice(0, early + 1).map(({ name }) => name);
    return `${names.join(", ")} started within ${later[early].to - from} ms, at ${jobs} per ${per} ms`;
  });
}
