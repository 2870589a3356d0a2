/**
 * Refuses a schedule before it is stored in a queue that cannot carry it out. It would hold up the others.
 *
 * @module
 */
import type { BrokerQueue } from "../broker.ts";
import { byteLength } from "../define/body.ts";
import { TooLargeError } from "../errors.ts";
import { shownId } from "../names.ts";
import type { ScheduleTemplate } from "./entry.ts";

export function assertRunnable(queue: BrokerQueue, { name, body }: ScheduleTemplate): void {
  const { maxBodyBytes } = queue.limits;
  // A character has at most three bytes.
  if (body.length * 3 <= maxBodyBytes || byteLength(body) <= maxBodyBytes) return;
  throw new TooLargeError(
    `The body of schedule ${shownId(name)} has ${byteLength(body)} bytes, but the broker takes ${maxBodyBytes}. ` +
      "Store the data elsewhere and schedule a reference to it",
  );
}
