/**
 * Moves the messages that are kept for runs. A run looks for them only once, so they must arrive before it
 * does, and must stay while it is at the old broker.
 *
 * @module
 */

import { MOST_SIGNALS_LENGTH, type QueueRecord } from "../broker.ts";
import { InboxFullError } from "../errors.ts";
import type { MovingQueue } from "../job/groups/moving.ts";
import { shownId } from "../names.ts";
import type { Platform } from "../platform.ts";
import { ScheduleStore } from "../schedules/store.ts";
import { lengthOf, MAX_INBOX_LENGTH } from "../workflow/journal/inbox.ts";
import { changeKept, KEPT_PREFIX, type KeptMessage, keptIn } from "../workflow/journal/kept_messages.ts";
import { SameBrokerError } from "./same_broker.ts";

/**
 * Moves the messages of the ids that `leaves` accepts, and returns their number. May be repeated after a
 * crash at any point, because a run receives no message twice.
 */
export async function moveKept(
  sides: MovingQueue,
  platform: Platform,
  leaves: (id: string) => boolean | Promise<boolean>,
): Promise<number> {
  const from = new ScheduleStore(sides.source, platform);
  let moved = 0;
  for (let after = KEPT_PREFIX, hasMore = true; hasMore;) {
    const page = await from.read({ kind: "range", after, before: KEPT_PREFIX.replace(":", ";") });
    hasMore = page.hasMore;
    for (const record of page.records) {
      const { id, messages } = keptIn(record);
      if (await leaves(id)) {
        const live = messages.filter(({ until }) => until > platform.wallNow());
        if (live.length > 0) await copy(sides, platform, record, live);
        if (!(await from.write([from.change(record.name, record.version, undefined)]))) {
          // A sender has added a message. The next page begins with this record.
          hasMore = true;
          break;
        }
        moved += live.length;
      }
      after = record.name;
    }
  }
  return moved;
}

async function copy(
  { target }: MovingQueue,
  platform: Platform,
  record: QueueRecord,
  messages: readonly KeptMessage[],
): Promise<void> {
  const { id } = keptIn(record);
  const what = `Cannot move the messages that are kept for run ${shownId(id)} of queue ${target.name}`;
  const [own] = (await target.readRecords({ kind: "named", names: [record.name] })).records;
  if (own?.version === record.version) throw new SameBrokerError();
  const full = new InboxFullError(`${what}: its inbox at the new broker is full. Wait until it has room`);
  const change = async (changed: Parameters<typeof changeKept>[3]): Promise<void> => {
    for (let isWritten = false; !isWritten;) {
      const write = { now: Math.floor(platform.wallNow()), version: platform.randomId() };
      isWritten = await changeKept(target, id, write, changed);
    }
  };
  const names = new Set(messages.map(({ signal }) => signal[0]));
  const others = (all: readonly KeptMessage[]): KeptMessage[] =>
    all.filter(({ signal }) => !names.has(signal[0]));
  await change((all) => {
    const merged = [...messages, ...others(all)];
    if (lengthOf(merged.map(({ signal }) => signal)) > MAX_INBOX_LENGTH) throw full;
    return merged;
  });
  // A run that is at the new broker may have looked for its messages already.
  for (const { signal } of messages) {
    const result = await target.signal(id, ...signal, MOST_SIGNALS_LENGTH - MAX_INBOX_LENGTH);
    if (result === "unknown") return;
    if (result === "full") throw full;
  }
  await change(others);
}
