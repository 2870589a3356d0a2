/**
 * Removes the parked messages that jobs have left behind. They would count as delayed or dead.
 *
 * A job leaves its parked message in two steps, a copy and a deletion, and a crash can come between them. Also,
 * nats-server 2.15 does not write down the deletion of a file's last message, which returns after a crash.
 *
 * @module
 */
import { allEnded } from "../../kit/core.ts";
import type { JetStreamApi } from "../connection/jetstream_api.ts";
import { type Identity, isSameLocation } from "../messages/identity.ts";
import type { NatsQueueState } from "../queue_state.ts";
import type { StateEntry } from "../state/store.ts";
import { hasEnded, isPending, JOB, type JobRecord, trailOf, withMessage } from "./record.ts";
import type { JobRecords } from "./record_store.ts";
import type { SweepCursor } from "./revived.ts";

/** True for a parked message that its job has left. */
export function isLeftBehind(record: JobRecord, identity: Identity): boolean {
  const { location } = identity;
  if (location.state === "ready" || withMessage(record, identity) !== undefined) return false;
  return hasEnded(record) || !isSameLocation(record.message, location);
}

/**
 * After a restart of the server, cleans up behind the jobs that the sweep would reach only minutes later.
 *
 * @returns the cursor as it is then.
 */
export async function cleanAfterRestart(
  { queue, records }: { readonly queue: NatsQueueState; readonly records: JobRecords },
  api: JetStreamApi,
  cursor: StateEntry<SweepCursor> | undefined,
  now: number,
): Promise<StateEntry<SweepCursor> | undefined> {
  const { storeId } = api.session;
  if (!storeId || !cursor?.value.storeId || cursor.value.storeId === storeId) return cursor;
  // The cursor changes first. Otherwise drains that are too short for this would never sweep again.
  const changed = await queue.store
    .update<SweepCursor>(api, cursor.key, (at) => at && { ...at, storeId }, cursor)
    .catch(() => cursor);
  for await (const page of queue.store.pages<JobRecord>(api, `${JOB}.>`, cursor.value.visitedTo)) {
    const removing = page.map(({ value }) =>
      records.discardParked(api, value, hasEnded(value) && !isPending(value) ? trailOf(value) : value.former),
    );
    await allEnded(removing);
    if (page.some(({ storedAt }) => storedAt > now)) break;
  }
  return changed;
}
