/**
 * Jobs that were cancelled while they ran. Each keeps its message, and so its key's turn, until its worker
 * lets go. A note leaves it out of the counts meanwhile. The sweeper removes the notes.
 *
 * @module
 */
import type { JetStreamApi } from "../api.ts";
import { allEnded, getMessage } from "../batched.ts";
import type { NatsQueueState } from "../queue_state.ts";
import type { JobRecord } from "../tracking/record.ts";

/** The first token of a note's key. The second is the sequence of the job's message. */
export const STOPPING = "stopping";

export function isStopping(record: JobRecord | undefined): boolean {
  return record?.wasHeld === true && record.isInTurn === true;
}

export function noteStopping(
  { store }: NatsQueueState,
  api: JetStreamApi,
  { message }: JobRecord,
): Promise<void> {
  return store.put(api, `${STOPPING}.${message?.sequence}`, null);
}

export async function countStopping({ store, names }: NatsQueueState, api: JetStreamApi): Promise<number> {
  const keys = await store.keys(api, `${STOPPING}.*`);
  const reading = keys.map((key) => getMessage(api, names.jobs, { seq: Number(key.split(".")[1]) }));
  return (await allEnded(reading)).filter(Boolean).length;
}
