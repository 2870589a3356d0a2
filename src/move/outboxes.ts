/**
 * Finds children, answers and follow-ups that are on their way from one Durable Object to another. They would
 * miss a job that has moved meanwhile.
 *
 * @module
 */
import type { FullQueue } from "./pauses.ts";

/** True if the outbox of one of these paused queues has entries. They count as held, but are not listed. */
export async function hasOutgoing(queues: readonly FullQueue[]): Promise<boolean> {
  // An entry may cause another one, in a queue that was checked already.
  for (const queue of [...queues, ...queues]) {
    const { held } = await queue.sizes();
    if (held === 0) continue;
    const running = await queue.peek("held", held, { withBodies: false });
    if (held > running.length + ((await queue.moveOut(0))?.jobs.length ?? 0)) return true;
  }
  return false;
}
