/**
 * The steps that conformance cases are made of. Those that the doctor needs too are in the core.
 *
 * @module
 */
import type { BrokerQueue, Delivery, QueueSizes } from "../../src/broker.ts";
import { take } from "../../src/doctor/cases/steps.ts";

export * from "../../src/doctor/cases/steps.ts";

/**
 * Claims until `count` jobs that are due have come, and gives up after five seconds. The timers of a busy
 * server fire late. A simulated clock stands still meanwhile.
 */
export async function takeDue(queue: BrokerQueue, count: number): Promise<Delivery[]> {
  const deadline = Date.now() + 5_000;
  const all = [...(await take(queue))];
  while (all.length < count && Date.now() < deadline) all.push(...(await take(queue)));
  return all;
}

/** The numbers of jobs, without the time when one was enqueued. */
export async function counts(queue: BrokerQueue): Promise<Omit<QueueSizes, "oldestAt">> {
  const { oldestAt: _, ...rest } = await queue.sizes!();
  return rest;
}
