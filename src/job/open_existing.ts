import type { Broker, FullQueue } from "../broker.ts";
import { defaultSettings, queue } from "../define/queue.ts";

/**
 * Opens the queue of a full broker that a stored job names, such as its child's.
 *
 * @throws {QueueAbsentError} if that queue is gone.
 */
export async function openExisting(broker: Broker, name: string): Promise<FullQueue> {
  const opened = broker.queue(name, { ...defaultSettings(queue(name)), create: false });
  await opened.open();
  return opened as FullQueue;
}
