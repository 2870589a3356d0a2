/**
 * Frees the id of a cancelled job. The server cannot forget a message's id early, so a note gives the next job
 * with that id another one.
 *
 * @module
 */
import { allEnded } from "../../kit/core.ts";
import type { JetStreamApi } from "../connection/jetstream_api.ts";
import type { Location } from "../messages/identity.ts";
import type { NatsQueueState } from "../queue_state.ts";
import type { StateEntry } from "../state/store.ts";
import { toToken } from "../streams/names.ts";

interface Freed {
  /** The messages up to this sequence keep out no job. */
  readonly upTo: number;
  /** The id's records before this revision belong to jobs that have ended. See `reused_ids.ts`. */
  readonly recordsFrom?: number;
  /** See `Results.removeExpired`. */
  readonly forMs: number;
}

export interface Removed {
  readonly id: string;
  /** Its last messages, oldest first, as far as they are known. */
  readonly messages: readonly (Pick<Location, "stream" | "sequence"> | undefined)[];
}

/** Frees the ids of removed jobs. A newer job with the same id is not affected. */
export async function freeIds(
  { names, store }: NatsQueueState,
  api: JetStreamApi,
  jobs: readonly Removed[],
): Promise<void> {
  if (jobs.length === 0) return;
  const { state, config } = await api.streamInfo(names.jobs);
  const forMs = config.duplicate_window / 1e6;
  const freeing = jobs.map(({ id, messages }) => {
    const upTo = messages.findLast((one) => one?.stream === names.jobs)?.sequence ?? state.last_seq;
    const raised = (freed: Freed | undefined): Freed | undefined =>
      freed !== undefined && freed.upTo >= upTo ? undefined : { ...freed, upTo, forMs };
    return store.update(api, `freed.${toToken(id)}`, raised, null);
  });
  await allEnded(freeing);
}

export function readFreed(
  { store }: NatsQueueState,
  api: JetStreamApi,
  id: string,
): Promise<StateEntry<Freed> | undefined> {
  return store.read(api, `freed.${toToken(id)}`);
}

/** Lets later enqueues skip an id's older records, so that they get no slower with each use of the id. */
export async function skipRecords(
  { store, dedupeWindowMs: forMs }: NatsQueueState,
  api: JetStreamApi,
  id: string,
  recordsFrom: number,
  known: StateEntry<Freed> | undefined,
): Promise<void> {
  await store.replace(api, `freed.${toToken(id)}`, known, {
    upTo: known?.value.upTo ?? 0,
    recordsFrom,
    forMs,
  });
}

export function hasFreedIds({ store }: NatsQueueState, api: JetStreamApi): Promise<boolean> {
  return store.has(api, "freed.*");
}

/** Returns the message id for a job that the message with this sequence kept out, if that was cancelled. */
export async function freedMessageId(
  queue: NatsQueueState,
  api: JetStreamApi,
  id: string,
  sequence: number,
): Promise<string | undefined> {
  const entry = await readFreed(queue, api, id);
  return entry !== undefined && sequence <= entry.value.upTo ? `freed:${entry.value.upTo}:${id}` : undefined;
}
