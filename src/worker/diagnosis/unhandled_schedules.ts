/**
 * Names the schedules of a queue for which the app has no handler, before they are due. An idle worker leaves
 * no trace at the broker, so a reading cannot tell if another process has that handler. This is no alarm.
 *
 * @module
 */
import { type BrokerQueue, isFullQueue } from "../../broker.ts";
import { shownId } from "../../names.ts";
import type { Platform } from "../../platform.ts";
import { dueAtOf, readScheduleEntry } from "../../schedules/entry.ts";
import { ScheduleStore } from "../../schedules/store.ts";
import type { QueueReading } from "../history/activity.ts";

const MAX_NAMED = 3;

/** False if the queue's jobs show whether it has a worker, so that its schedules need not be read. */
export function isIdle({ sizes }: QueueReading): boolean {
  return sizes !== null && sizes.ready + sizes.held === 0 && !sizes.paused;
}

/**
 * Returns a sentence about the queue's schedules, or undefined if none will come due. Usually takes one
 * request, on an open queue.
 */
export async function describeUnhandled(queue: BrokerQueue, platform: Platform): Promise<string | undefined> {
  if (!isFullQueue(queue)) return undefined;
  for await (const page of new ScheduleStore(queue, platform).pages()) {
    const active = page.map(readScheduleEntry).filter((entry) => dueAtOf(entry) !== undefined);
    if (active.length === 0) continue;
    const names = active.slice(0, MAX_NAMED).map(({ name }) => `"${shownId(name)}"`);
    const all = `${active.length > 1 ? "schedules" : "schedule"} ${names.join(", ")}`;
    // Names no schedule on Workers, where a token must not reveal another app's: a name may be a customer's.
    const which =
      platform.name === "workers" ? "schedules" : active.length > MAX_NAMED ? `${all} and more` : all;
    return `This app has no handler for its ${which}`;
  }
  return undefined;
}
