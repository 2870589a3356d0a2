/**
 * `dedupeWindow: 0`: a job with an id has a record, which keeps the id taken until the job ends.
 *
 * The stream keeps its window, because repeated requests and moves rely on it. So each job needs a new message
 * id, and names the job before it there. Racing producers choose the same one, so one job is stored.
 *
 * @module
 */
import { getMessage } from "../connection/batched_requests.ts";
import type { JetStreamApi } from "../connection/jetstream_api.ts";
import type { OutgoingJob } from "../enqueue/enqueue.ts";
import { messageIdOfJob, readEnvelope } from "../messages/envelope.ts";
import type { NatsQueueState } from "../queue_state.ts";
import type { Sender } from "../tracking/outbox.ts";
import { isTracked, type JobRecord, jobRecordKey, trailOf } from "../tracking/record.ts";
import type { JobEntry, JobRecords } from "../tracking/record_store.ts";
import { readFreed, skipRecords } from "./freed_ids.ts";
import type { Refusal } from "./holders.ts";
import type { TakenIds } from "./taken_ids.ts";

type NamedJob = OutgoingJob & { readonly uid: string; readonly sender?: Sender };
export type IdCheck = Refusal | { readonly freedId: string };

export function isRefusal(idCheck: IdCheck): idCheck is Refusal {
  return idCheck === "repeat" || !("freedId" in idCheck);
}

export function freesIdAtEnd({ job, dedupeWindowMs }: OutgoingJob): boolean {
  return dedupeWindowMs === 0 && job.dedupe && !job.unique && !job.replacesDone;
}

export class ReusedIds {
  readonly #queue: NatsQueueState;
  readonly #takenIds: TakenIds;
  readonly #records: JobRecords;

  constructor(queue: NatsQueueState, takenIds: TakenIds, records: JobRecords) {
    this.#queue = queue;
    this.#takenIds = takenIds;
    this.#records = records;
  }

  /** Returns the message id for a job, or the reason not to store it. */
  async check(api: JetStreamApi, { job: { id }, uid, sender }: NamedJob): Promise<IdCheck> {
    const { store } = this.#queue;
    const [own, freed] = await Promise.all([
      store.read<JobRecord>(api, jobRecordKey({ id, uid })),
      readFreed(this.#queue, api, id),
    ]);
    if (isTracked(own?.value)) return "repeat";
    const ended: JobEntry[] = [];
    for await (const page of store.pages<JobRecord>(
      api,
      jobRecordKey({ id, uid: "*" }),
      freed?.value.recordsFrom,
    )) {
      for (const entry of page.filter(({ value }) => isTracked(value))) {
        if (entry.value.uid === uid) return "repeat";
        if (await this.#takenIds.keeperOf(api, entry)) return entry.value;
        ended.push(entry);
      }
    }
    const last = ended.sort((a, b) => this.#lastSequence(a) - this.#lastSequence(b)).at(-1);
    if (last === undefined) return { freedId: messageIdOfJob(id) };
    // Waits for the last job's result, which would otherwise be stored too late to be deleted.
    // A follow-up does not wait, because it may be part of that very ack.
    if (last.value.ending?.kept && !sender) await this.#records.awaitEnd(api, last.key);
    if (ended.length > 1) await skipRecords(this.#queue, api, id, last.revision, freed);
    return { freedId: `after:${last.value.uid}:${id}` };
  }

  /**
   * Call if the server has kept an accepted job out, for the message with this sequence. That may belong to a
   * job that has ended without a record.
   */
  async checkAgain(api: JetStreamApi, one: NamedJob, sequence: number): Promise<IdCheck> {
    const stored = await getMessage(api, this.#queue.names.jobs, { seq: sequence });
    if (stored !== undefined) return readEnvelope(stored.headers);
    const again = await this.check(api, one);
    if (isRefusal(again)) return again;
    if (again.freedId === one.freedId) return { freedId: `after:${sequence}:${one.job.id}` };
    // Another job has come and ended during this enqueue.
    return this.#takenIds.holderAt(api, one, sequence);
  }

  #lastSequence({ value }: JobEntry): number {
    return trailOf(value).findLast(({ stream }) => stream === this.#queue.names.jobs)?.sequence ?? 0;
  }
}
