/**
 * Cancelled jobs whose message stays until a worker drops it. A running job keeps its key's turn that way,
 * and a ready one protects an old server. A note leaves each out of the counts, until the sweeper removes it.
 *
 * @module
 */

import { allEnded } from "../../kit/core.ts";
import { getMessage } from "../connection/batched_requests.ts";
import type { JetStreamApi } from "../connection/jetstream_api.ts";
import type { NatsQueueState } from "../queue_state.ts";
import type { JobRecord } from "../tracking/record.ts";

/** The first token of a note's key. The others are the job's state and its message's sequence. */
export const STOPPING = "stopping";

export function isStopping(record: JobRecord | undefined): boolean {
  return record?.wasHeld === true && record.isInTurn === true;
}

export async function noteStopping(
  { store }: NatsQueueState,
  api: JetStreamApi,
  { message, wasHeld }: JobRecord,
): Promise<void> {
  await store.put(api, `${STOPPING}.${wasHeld ? "held" : "ready"}.${message?.sequence}`, null);
}

export async function countStopping(
  { store, names }: NatsQueueState,
  api: JetStreamApi,
  state: "held" | "ready",
): Promise<number> {
  const keys = await store.keys(api, `${STOPPING}.${state}.*`);
  const reading = keys.map((key) => getMessage(api, names.jobs, { seq: Number(key.split(".")[2]) }));
  return (await allEnded(reading)).filter(Boolean).length;
}
