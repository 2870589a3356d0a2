/**
 * Enqueues jobs, with records for those that are tracked from the start. A record follows its message, so that
 * none is left over from a duplicate. Whoever meets the message first creates it.
 *
 * @module
 */
import type { Enqueued, NewJob } from "../../../src/broker.ts";
import { hashOf } from "../../kit/core.ts";
import { messagesOfNew } from "../../kit/groups.ts";
import type { JetStreamApi } from "../api.ts";
import { allEnded, getMessage } from "../batched.ts";
import { type OutgoingJob, outgoing, type PlacedJob, publishJobs } from "../enqueue.ts";
import { identifyStored, locationOf, newUid } from "../identity.ts";
import type { Provisioning } from "../provisioning.ts";
import type { NatsQueueState } from "../queue_state.ts";
import { addSingles } from "../schedules/singles.ts";
import type { StoredEntry } from "../state/store.ts";
import type { Groups } from "./groups.ts";
import type { Sender } from "./outbox.ts";
import { hasTies, isTracked, type JobRecord, jobRecordKey, startedWith, untracked } from "./record.ts";
import type { Results } from "./results.ts";
import type { TakenIds } from "./taken_ids.ts";

/** A job that an effect adds. Its `name` begins with the effect's id. */
export interface SentJob extends OutgoingJob {
  readonly sender?: Sender;
}

type NamedJob = SentJob & { readonly uid: string };

export class Intake {
  readonly #queue: NatsQueueState;
  readonly #provisioning: Provisioning;
  readonly #groups: Groups;
  readonly #takenIds: TakenIds;
  readonly #results: Results;

  constructor(
    queue: NatsQueueState,
    provisioning: Provisioning,
    groups: Groups,
    takenIds: TakenIds,
    results: Results,
  ) {
    this.#queue = queue;
    this.#provisioning = provisioning;
    this.#groups = groups;
    this.#takenIds = takenIds;
    this.#results = results;
  }

  async enqueue(requestId: string, jobs: readonly NewJob[], timeoutMs: number): Promise<readonly Enqueued[]> {
    const named = outgoing(requestId, jobs);
    const hasTracked = jobs.some((job) => this.#tracks(job));
    if (hasTracked || jobs.some(({ dedupe }) => dedupe)) {
      const api = await this.#queue.api("enqueue", timeoutMs);
      if (hasTracked || (await this.#takenIds.mayExist(api))) return this.add(api, named);
    }
    const placed = await publishJobs(this.#queue, this.#provisioning, named, timeoutMs);
    return placed.map(({ id, duplicate }) => ({ id, duplicate }));
  }

  async add(api: JetStreamApi, sent: readonly SentJob[]): Promise<readonly Enqueued[]> {
    const jobs = sent.map((one): NamedJob => {
      // A repeat of these must be the same job even if the server has forgotten its message's id.
      const name =
        one.sender !== undefined || hasTies(one.job) || one.job.replacesDone ? one.name : crypto.randomUUID();
      // A job with saved work may take up an earlier job, whose id was the caller's.
      const hasOwnId = one.job.dedupe || one.job.saved !== undefined;
      return { ...one, uid: newUid(hashOf(name), hasOwnId), isTracked: this.#tracks(one.job) };
    });
    const duplicates = await this.#provisioning.withStreams(async () => {
      // A missing permission or a limit of streams is then reported before a job is stored.
      if (jobs.some((one) => one.isTracked)) await this.#queue.store.ensure(api);
      await allEnded(jobs.map((one) => this.#prepare(api, one)));
      return this.#takenIds.duplicatesAmong(api, jobs);
    });
    const asked = jobs.filter((one) => one.job.dedupe && !duplicates.has(one));
    const older = new Map<NamedJob | undefined, StoredEntry<unknown>[]>();
    const readOlder = async (one: NamedJob): Promise<void> => {
      const entries = await this.#results.entriesOf(api, one.job.id);
      if (await (one.job.replacesDone ? this.#hasLaterEnd(api, one) : this.#results.keepId(api, entries)))
        duplicates.add(one);
      else older.set(one, entries);
    };
    if (asked.length > 0 && (await this.#takenIds.mayExist(api))) await allEnded(asked.map(readOlder));
    const others = jobs.filter((one) => !duplicates.has(one));
    const placed = await this.#publish(api, others);
    const added = new Map(others.map((one, at) => [one, placed[at]?.duplicate ? undefined : placed[at]]));
    await allEnded(jobs.map((one) => (one.isTracked ? this.#track(api, one, added.get(one)) : undefined)));
    await allEnded(
      placed.map(({ duplicate, ack }, at) =>
        duplicate ? undefined : this.#results.forget(api, older.get(others[at]) ?? [], ack),
      ),
    );
    return jobs.map((one) => ({ id: one.job.id, duplicate: added.get(one) === undefined }));
  }

  /** Writes the jobs' `records` first. Removes those again that it wrote for a duplicate or a repeat. */
  async #publish(api: JetStreamApi, jobs: readonly NamedJob[]): Promise<readonly PlacedJob[]> {
    const { store } = this.#queue;
    const write = (from: number, to?: number) => {
      const records = jobs.flatMap(({ job }) => job.records?.slice(from, to) ?? []);
      return this.#provisioning.withStreams(() => addSingles(store, api, records));
    };
    const [firsts, others] = [await write(0, 1), await write(1)];
    const publish = (some: readonly NamedJob[]) =>
      publishJobs(this.#queue, this.#provisioning, some, api.timeoutMs);
    const placed = [...(await publish(jobs))];
    for (const [at, one] of jobs.entries()) {
      const { duplicate, ack } = placed[at] as PlacedJob;
      if (!duplicate || !one.job.replacesDone) continue;
      if ((await this.#takenIds.freeIfDone(api, one, ack.sequence)) && !(await this.#hasLaterEnd(api, one)))
        placed.splice(at, 1, ...(await publish([one])));
    }
    const unused = jobs.flatMap(({ job }, at) => (placed[at]?.ack.duplicate && job.records) || []);
    for (const written of [others, firsts])
      await allEnded(
        unused.flatMap((record) => written.get(record) ?? []).map((entry) => store.remove(api, entry)),
      );
    return placed;
  }

  async #hasLaterEnd(api: JetStreamApi, { job }: NamedJob): Promise<boolean> {
    return ((await this.#results.find(api, job.id))?.job.doneAt ?? 0) > (job.replacesDone?.doneAt ?? 0);
  }

  #tracks(job: NewJob): boolean {
    return (
      this.#queue.options.index ||
      (job.saved ?? job.records ?? job.replacesDone) !== undefined ||
      hasTies(job)
    );
  }

  /** Stores the data that must be there when a worker gets the job. */
  async #prepare(api: JetStreamApi, { job, uid }: NamedJob): Promise<void> {
    for (const message of messagesOfNew(job, true)) await this.#groups.send(api, message);
    if (job.saved === undefined) return;
    const record = { ...untracked({ ...job, uid }), saved: job.saved };
    await this.#queue.store.update(
      api,
      jobRecordKey(record),
      (stored) => (stored ? undefined : record),
      null,
    );
  }

  /** @param placed is undefined for a duplicate. */
  async #track(
    api: JetStreamApi,
    { job, uid, name, sender }: NamedJob,
    placed: PlacedJob | undefined,
  ): Promise<void> {
    const { store, names } = this.#queue;
    if (placed === undefined) {
      // A repeat looks like a duplicate once the job has left its first message.
      if (
        sender === undefined ||
        isTracked((await store.read<JobRecord>(api, jobRecordKey({ ...job, uid })))?.value)
      )
        return;
      for (const message of messagesOfNew(job, false))
        await this.#groups.send(api, message, { ...sender, id: name });
      return;
    }
    const { subject, ack } = placed;
    const earlier = ack.duplicate ? await getMessage(api, names.jobs, { seq: ack.sequence }) : undefined;
    const identity = ack.duplicate
      ? earlier && identifyStored(names, earlier)
      : { ...job, uid, turn: 0, location: locationOf(names, subject, ack.sequence) };
    if (identity?.turn === undefined) return;
    await store.update<JobRecord>(
      api,
      jobRecordKey(identity),
      (record) => startedWith(record, identity),
      null,
    );
  }
}
