/**
 * The steps that a cancel by id and a delete by ref share.
 *
 * @module
 */
import { allEnded } from "../../kit/core.ts";
import type { JetStreamApi, StoredMessage } from "../connection/jetstream_api.ts";
import { originalLocationOf } from "../delivery/destination.ts";
import { freeIds, type Removed } from "../ids/freed_ids.ts";
import { hasKeptId, hasOwnId, identifyStored } from "../messages/identity.ts";
import { type Discard, discardDead } from "../messages/ready_copy.ts";
import type { NatsQueueState } from "../queue_state.ts";
import type { Lookup } from "./lookup.ts";
import type { JobEntry } from "./record_store.ts";
import type { Results } from "./results.ts";

export interface DeletedJob extends Removed {
  readonly uid: string;
  /** True if other jobs keep this id. A dead letter may have lost it to a newer job. */
  readonly sparesOthers?: boolean;
}

interface DeletingDeps {
  readonly queue: NatsQueueState;
  readonly lookup: Lookup;
  readonly results: Results;
}

/**
 * Deletes the dead letter of a plain job. The caller then frees the id of `deleted`.
 *
 * @param entry the record that keeps its signals, if it has one.
 */
export async function deletePlainDead(
  queue: NatsQueueState,
  api: JetStreamApi,
  stored: StoredMessage,
  entry: JobEntry | undefined,
): Promise<{ readonly discard: Discard; readonly deleted?: DeletedJob }> {
  const discard = await discardDead(queue, api, stored);
  if (discard === "tooLate") return { discard };
  if (entry !== undefined) await queue.store.remove(api, entry);
  const { id, uid } = identifyStored(queue.names, stored);
  return { discard, deleted: { id, uid, messages: [originalLocationOf(stored)] } };
}

export async function freeIdsOfDeleted(
  { queue, lookup, results }: DeletingDeps,
  api: JetStreamApi,
  jobs: readonly DeletedJob[],
): Promise<void> {
  const freeing = jobs.map(async (job): Promise<Removed[]> => {
    const { id, uid, sparesOthers } = job;
    if (!hasOwnId(uid)) return [];
    if (sparesOthers) return (await lookup.find(api, id).catch(() => true)) ? [] : [job];
    // A cancel also ends the window of a newer job that is done, as on other brokers.
    return [hasKeptId(uid) && (await results.endWindow(api, id)) ? { id, messages: [] } : job];
  });
  await freeIds(queue, api, (await allEnded(freeing)).flat());
}
