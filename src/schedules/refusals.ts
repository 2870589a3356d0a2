/**
 * Refuses a new schedule whose job lacks its key, or whose body JSON empties. A stored one goes on.
 *
 * @module
 */
import { type BrokerQueue, isFullQueue } from "../broker.ts";
import { readScheduleEntry, recordName, type ScheduleTemplate } from "./entry.ts";
import { ScheduleStore, type StorePlatform } from "./store.ts";

export interface RefusedSchedule {
  readonly template: ScheduleTemplate;
  readonly refusal: Error;
}

/** Throws the refusal of the first schedule that the queue does not have in just this version. */
export async function assertStored(
  queue: BrokerQueue | undefined,
  platform: StorePlatform,
  refused: readonly RefusedSchedule[],
  isDeclared: boolean,
): Promise<void> {
  const nameOf = ({ template }: RefusedSchedule): string => recordName({ name: template.name, isDeclared });
  const store = queue && isFullQueue(queue) ? new ScheduleStore(queue, platform) : undefined;
  const records = await store?.named(refused.map(nameOf));
  for (const one of refused) {
    const record = records?.get(nameOf(one));
    if (!record || readScheduleEntry(record).version !== one.template.version) throw one.refusal;
  }
}
