/**
 * Recognises removed entries that the server has revived.
 *
 * The server keeps no lasting note that a write has replaced a value. If it is killed, any earlier value of a
 * removed key can return, with effects that were carried out long ago. Such a value lies behind the sweep.
 * The sweep leaves no pending record and no open group there, so one that is found there is not real.
 *
 * @module
 */
import type { JetStreamApi } from "../connection/jetstream_api.ts";
import type { StateEntry, StateStore } from "../state/store.ts";

/** The key of the {@linkcode SweepCursor}. */
export const SWEEP_CURSOR_KEY = "sweep";

/** The progress of the sweeps, in sequences of the state stream. */
export interface SweepCursor {
  /** Where the next sweep begins. */
  readonly from: number;
  /** All entries before this have had a visit, in this round or an earlier one. */
  readonly visitedTo: number;
  readonly roundBeganAt: number;
  /** The `storeId` of the last sweep's session. */
  readonly storeId?: string | undefined;
}

/** @param isOutdated returns true for a value that a visit would not have left as it is. */
export async function withoutRevived<T>(
  api: JetStreamApi,
  store: StateStore,
  reading: Promise<readonly (StateEntry<T> | undefined)[]> | readonly StateEntry<T>[],
  isOutdated: (value: T) => boolean | Promise<boolean>,
): Promise<StateEntry<T>[]> {
  const [found, cursor] = await Promise.all([reading, store.read<SweepCursor>(api, SWEEP_CURSOR_KEY)]);
  const entries = found.flatMap((entry) => entry ?? []);
  const checking = entries.map(async ({ key, revision, value }) => {
    if (revision >= (cursor?.value.visitedTo ?? 0) || !(await isOutdated(value))) return false;
    // Otherwise it was replaced after it was read.
    return (await store.read(api, key))?.revision === revision;
  });
  const isRevived = await Promise.all(checking);
  return entries.filter((_, at) => !isRevived[at]);
}
