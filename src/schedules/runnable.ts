/**
 * Refuses a schedule before it is stored in a queue that cannot carry it out. It would hold up the others.
 *
 * @module
 */
import { type BrokerQueue, offers } from "../broker.ts";
import { byteLength } from "../define/body.ts";
import { NotSupportedError, TooLargeError } from "../errors.ts";
import { shownId } from "../names.ts";
import type { ScheduleTemplate } from "./entry.ts";

export function assertRunnable(queue: BrokerQueue, { name, body, skipsOverlap }: ScheduleTemplate): void {
  if (skipsOverlap && !offers(queue, "jobIndex")) {
    throw new NotSupportedError(
      `The broker does not support overlap: "skip", which is set for schedule ${shownId(name)}. ` +
        "Leave it out, or use another broker",
    );
  }
  const { maxBodyBytes } = queue.limits;
  // A character has at most three bytes.
  if (body.length * 3 <= maxBodyBytes || byteLength(body) <= maxBodyBytes) return;
  throw new TooLargeError(
    `The body of schedule ${shownId(name)} has ${byteLength(body)} bytes, but the broker takes ${maxBodyBytes}. ` +
      "Store the data elsewhere and schedule a reference to it",
  );
}
