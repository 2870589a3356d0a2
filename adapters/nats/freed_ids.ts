/**
 * Frees the id of a cancelled job. The server cannot forget a message's id early, so a note gives the next job
 * with that id another one.
 *
 * @module
 */
import type { Api } from "./api.ts";
import { allEnded } from "./batched.ts";
import { toToken } from "./names.ts";
import type { QueueState } from "./queue_state.ts";

interface Freed {
  /** The messages up to this sequence keep out no job. */
  readonly upTo: number;
  /** See `Results.removeExpired`. */
  readonly forMs: number;
}

export async function freeIds({ names, store }: QueueState, api: Api, ids: readonly string[]): Promise<void> {
  if (ids.length === 0) return;
  const { state, config } = await api.streamInfo(names.jobs);
  const freed: Freed = { upTo: state.last_seq, forMs: config.duplicate_window / 1e6 };
  await allEnded(ids.map((id) => store.put(api, `freed.${toToken(id)}`, freed)));
}

export function hasFreedIds({ store }: QueueState, api: Api): Promise<boolean> {
  return store.has(api, "freed.*");
}

/** Returns the message id for a job that the message with this sequence kept out, if that was cancelled. */
export async function freedMessageId(
  { store }: QueueState,
  api: Api,
  id: string,
  sequence: number,
): Promise<string | undefined> {
  const entry = await store.read<Freed>(api, `freed.${toToken(id)}`);
  return entry !== undefined && sequence <= entry.value.upTo ? `freed:${entry.value.upTo}:${id}` : undefined;
}
