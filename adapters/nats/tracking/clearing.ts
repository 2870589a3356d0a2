/**
 * Clears tracked jobs. Their parents, children and groups have to learn of it.
 *
 * @module
 */
import type { JobState } from "../../../src/broker.ts";
import type { Api } from "../api.ts";
import { allEnded } from "../batched.ts";
import { freeIds } from "../freed_ids.ts";
import { hasOwnId } from "../identity.ts";
import type { QueueState } from "../queue_state.ts";
import type { Lookup } from "./lookup.ts";
import { cancelled, isPending, JOB, type JobRecord } from "./record.ts";
import type { JobEntry, JobRecords } from "./records.ts";

/**
 * Cancels the tracked jobs in these states. Returns a function that carries out the effects. Call that after
 * the messages are purged, because it may make other jobs ready.
 */
export async function cancelAll(
  api: Api,
  {
    queue,
    lookup,
    records,
  }: { readonly queue: QueueState; readonly lookup: Lookup; readonly records: JobRecords },
  states: readonly JobState[],
): Promise<() => Promise<void>> {
  const { store, name } = queue;
  const cancel = async (record: JobRecord | undefined): Promise<JobRecord | undefined> => {
    const state = record && (await lookup.stateOf(api, record));
    return record && state && states.includes(state) ? cancelled(record, name) : undefined;
  };
  const pages: JobEntry[][] = [];
  if (await store.has(api, `${JOB}.>`)) {
    const { state } = await api.streamInfo(queue.names.state);
    for await (const page of store.pages<JobRecord>(api, `${JOB}.>`)) {
      const old = page.filter(({ revision }) => revision <= state.last_seq);
      const real = await records.withoutRevived(api, old);
      const entries = await allEnded(real.map((entry) => store.update(api, entry.key, cancel, entry)));
      const isNew = (entry: JobEntry | undefined, at: number): entry is JobEntry =>
        entry?.value.state === "cancelled" &&
        (real[at]?.value.state !== "cancelled" || isPending(entry.value));
      pages.push(entries.filter(isNew));
      if (old.length < page.length) break;
    }
  }
  return async () => {
    for (const page of pages) {
      await allEnded(page.map((entry) => records.finish(api, entry)));
      const ownIds = page.flatMap(({ value }) => (hasOwnId(value.uid) ? value.id : []));
      await freeIds(queue, api, ownIds);
    }
  };
}
