/**
 * Removes now what the sweeper would remove later, and only while a worker runs.
 *
 * @module
 */
import { allEnded } from "../../kit/core.ts";
import type { JetStreamApi } from "../connection/jetstream_api.ts";
import { isStopping } from "../keys/stopping.ts";
import type { NatsQueueState } from "../queue_state.ts";
import type { Groups } from "./groups.ts";
import { isPending, JOB, type JobRecord, trailOf } from "./record.ts";
import type { JobEntry, JobRecords } from "./record_store.ts";
import type { Results } from "./results.ts";

interface PurgeDeps {
  readonly queue: NatsQueueState;
  readonly records: JobRecords;
  readonly results: Results;
  readonly groups: Groups;
}

export async function purge(deps: PurgeDeps, api: JetStreamApi, key: string): Promise<void> {
  await allEnded([purgeCancelled(deps, api, key), deps.results.purge(api), deps.groups.finishAll(api)]);
}

/**
 * Removes the messages of cancelled jobs.
 * One stays behind while its job's handler runs, or if the cancel stopped halfway.
 */
async function purgeCancelled({ queue, records }: PurgeDeps, api: JetStreamApi, key: string): Promise<void> {
  // Spares another key's job that still runs, because without its message it could lose its turn.
  const isGarbage = ({ value }: JobEntry): boolean =>
    value.state === "cancelled" && (value.key === key || !isStopping(value));
  for await (const page of queue.store.pages<JobRecord>(api, `${JOB}.>`)) {
    const removing = (await records.withoutRevived(api, page.filter(isGarbage))).map(async (entry) => {
      if (isPending(entry.value)) await records.finish(api, entry);
      await allEnded(trailOf(entry.value).map((message) => records.discard(api, entry.value, message)));
    });
    await allEnded(removing);
  }
}
