/**
 * Cancelled jobs that still run. Their message stays until the worker drops it, so that they keep their key's
 * turn. A note leaves each out of the counts, until the sweeper removes it.
 *
 * @module
 */

import { allEnded } from "../../kit/core.ts";
import { getMessage } from "../connection/batched_requests.ts";
import type { JetStreamApi } from "../connection/jetstream_api.ts";
import type { NatsQueueState } from "../queue_state.ts";
import type { JobRecord } from "../tracking/record.ts";

/** The first token of a note's key. The last is the sequence of the job's message. */
export const STOPPING = "stopping";

export function isStopping(record: JobRecord | undefined): boolean {
  return record?.wasHeld === true && record.isInTurn === true;
}

export async function noteStopping(
  { store }: NatsQueueState,
  api: JetStreamApi,
  { message }: JobRecord,
): Promise<void> {
  await store.put(api, `${STOPPING}.held.${message?.sequence}`, null);
}

export async function countStopping({ store, names }: NatsQueueState, api: JetStreamApi): Promise<number> {
  const keys = await store.keys(api, `${STOPPING}.held.*`);
  const reading = keys.map((key) => getMessage(api, names.jobs, { seq: Number(key.split(".")[2]) }));
  return (await allEnded(reading)).filter(Boolean).length;
}
