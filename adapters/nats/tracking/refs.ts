/**
 * Finds and changes jobs by their refs. A ref leads to a message, and the job's record says whether that is
 * still current. All jobs of a page take each step together, so they share its round trip.
 *
 * @module
 */
import type { JobState, PeekedJob, RawBody, RefAction } from "../../../src/broker.ts";
import { allEnded } from "../../kit/core.ts";
import { peeked, withRecord } from "../admin/peek.ts";
import { publishMessage } from "../connection/batched_requests.ts";
import type { JetStreamApi } from "../connection/jetstream_api.ts";
import { readEnvelope } from "../messages/envelope.ts";
import { type Identity, isSameLocation } from "../messages/identity.ts";
import { makeReady, readyCopy } from "../messages/ready_copy.ts";
import type { NatsQueueState } from "../queue_state.ts";
import type { Provisioning } from "../streams/provisioning.ts";
import { type DeletedJob, deletePlainDead, freeIdsOfDeleted } from "./deleted_jobs.ts";
import { isLeftBehind } from "./left_behind.ts";
import type { Lookup } from "./lookup.ts";
import { type RefMessage, readRefs } from "./read_refs.ts";
import {
  cancelled,
  hasEnded,
  isAdopted,
  isSettling,
  isTracked,
  type JobRecord,
  jobRecordKey,
  trailOf,
  withMessage,
  wokenEarly,
} from "./record.ts";
import type { JobEntry, JobRecords } from "./record_store.ts";
import type { Results } from "./results.ts";

/** A job passes these states in this order while it keeps one message. */
const STAGES: readonly JobState[] = ["dead", "delayed", "ready", "held"];

interface RefsDeps {
  readonly queue: NatsQueueState;
  readonly provisioning: Provisioning;
  readonly lookup: Lookup;
  readonly records: JobRecords;
  readonly results: Results;
}

interface ListedJob extends RefMessage {
  readonly entry: JobEntry | undefined;
}

interface Decided extends ListedJob {
  /** True if this call has changed the job's record. */
  readonly isChanged: boolean;
  /** True if the ref is current, and the job moves without a record. */
  readonly isPlain: boolean;
}

export class NatsRefs {
  readonly #deps: RefsDeps;

  constructor(deps: RefsDeps) {
    this.#deps = deps;
  }

  async find(api: JetStreamApi, refs: readonly string[], withBodies: boolean): Promise<PeekedJob[]> {
    const { queue } = this.#deps;
    const found: PeekedJob[] = [];
    for await (const page of readRefs(queue, api, refs)) {
      const showing = page.map(async (message) => {
        const record = (await this.#entryOf(api, message))?.value;
        // A failed call can leave a job halfway to ready. If its ref were stale, no retry could finish that.
        const isHalfway = isBecomingReady(record, message.identity);
        if (!isHalfway && !(await this.#isCurrent(api, message, record))) return [];
        const job = withRecord(peeked(queue, message.stored, message.state), record);
        return { ...job, id: message.identity.id, ...(!withBodies && { body: "" }) };
      });
      found.push(...(await allEnded(showing)).flat());
    }
    return found;
  }

  async change(api: JetStreamApi, action: RefAction, refs: readonly string[]): Promise<string[]> {
    const changed: string[] = [];
    for await (const page of readRefs(this.#deps.queue, api, refs)) {
      const chosen = page.filter(
        ({ state }) => action === "delete" || state === "delayed" || state === "dead",
      );
      // All decisions come first. Otherwise a key's next job would get its turn, and with it another ref.
      const jobs = await allEnded(chosen.map((message) => this.#decide(api, action, message)));
      const { headroom } = this.#deps.provisioning;
      for (const part of action === "run" ? await headroom.partsOf(api, jobs, payloadsOfCopy) : [jobs]) {
        const results = await (action === "run" ? this.#run(api, part) : this.#delete(api, part));
        changed.push(...part.flatMap(({ ref }, at) => (results[at] ? ref : [])));
      }
    }
    return changed;
  }

  /** Returns the job's record. A job that is stored with an id, but without a record, may get it now. */
  async #entryOf(api: JetStreamApi, { stored, identity }: RefMessage): Promise<JobEntry | undefined> {
    const { store, adoption } = this.#deps.queue;
    const read = (): Promise<JobEntry | undefined> =>
      store.ifPermitted(api, () => store.read<JobRecord>(api, jobRecordKey(identity)));
    const entry = await read();
    const isKnown = isSameLocation(entry?.value.message, identity.location);
    if (isKnown || !adoption.takes(readEnvelope(stored.headers))) return entry;
    await adoption.met(api, stored);
    return read();
  }

  /** True if the ref still names its job. */
  async #isCurrent(api: JetStreamApi, message: RefMessage, record: JobRecord | undefined): Promise<boolean> {
    const state = await this.#stateOf(api, message, record);
    // A list can be ahead of the record: a delivery comes before its takeover, and clocks differ a little.
    return state !== undefined && STAGES.indexOf(state) <= STAGES.indexOf(message.state);
  }

  /** Returns undefined if the job has left this message. */
  async #stateOf(
    api: JetStreamApi,
    { stored, identity }: RefMessage,
    record: JobRecord | undefined,
  ): Promise<JobState | undefined> {
    const { lookup } = this.#deps;
    if (!hasRecord(identity, record)) return lookup.plainState(api, stored);
    const own = recordAt(identity, record);
    return own && (isAdopted(own) ? lookup.plainState(api, stored) : lookup.stateOf(api, own));
  }

  /** Checks the ref and changes the job's record, in one compare-and-set. */
  async #decide(api: JetStreamApi, action: RefAction, message: RefMessage): Promise<Decided> {
    const { queue } = this.#deps;
    const { identity } = message;
    let [isChanged, isPlain] = [false, false];
    const change = async (record: JobRecord | undefined): Promise<JobRecord | undefined> => {
      [isChanged, isPlain] = [false, false];
      if (!(await this.#isCurrent(api, message, record))) return undefined;
      const own = hasRecord(identity, record) ? recordAt(identity, record) : undefined;
      isPlain = own === undefined || (action === "run" && isAdopted(own));
      if (own === undefined || isPlain || hasEnded(own)) return undefined;
      const next = action === "run" ? wokenEarly(own) : cancelled(own, queue.name);
      isChanged = next !== own;
      return isChanged ? next : undefined;
    };
    const known = (await this.#entryOf(api, message)) ?? null;
    const entry = await queue.store.update(api, jobRecordKey(identity), change, known);
    return { ...message, entry, isChanged, isPlain };
  }

  /** Returns true for each job that this call has deleted. */
  async #delete(api: JetStreamApi, jobs: readonly Decided[]): Promise<boolean[]> {
    const gone: DeletedJob[] = [];
    const deleting = jobs.map(async (job) => {
      const { stored, entry, state, isPlain, isChanged } = job;
      const sparesOthers = state === "dead";
      if (!isPlain) {
        await this.#finish(api, job);
        if (isChanged && entry) gone.push({ ...entry.value, messages: trailOf(entry.value), sparesOthers });
        return isChanged;
      }
      // An unfinished plain job cannot be deleted, because its worker would not notice.
      if (state !== "dead") return false;
      const { discard, deleted } = await deletePlainDead(this.#deps.queue, api, stored, entry);
      if (deleted) gone.push({ ...deleted, sparesOthers });
      return discard === "first";
    });
    // A repeat would not find the deleted jobs, so their ids are freed even if another job fails.
    await Promise.allSettled(deleting);
    await freeIdsOfDeleted(this.#deps, api, gone);
    return allEnded(deleting);
  }

  /** Returns true for each job that this call has made ready. */
  async #run(api: JetStreamApi, jobs: readonly Decided[]): Promise<boolean[]> {
    const { queue, records } = this.#deps;
    const copies = await allEnded(
      jobs.map(async ({ stored, entry, identity, isPlain }) => {
        if (isPlain) return readyCopy(queue.names, stored);
        // Includes a move that a failed call has left open. Otherwise later jobs would overtake that job.
        return entry && isBecomingReady(entry.value, identity)
          ? records.prepareCopy(api, entry, stored)
          : undefined;
      }),
    );
    // The copies are published together.
    // Otherwise a job whose record takes more requests would fall behind later jobs.
    const running = jobs.map(async (job, at) => {
      const { stored, entry, isPlain, isChanged } = job;
      const ack = copies[at] && (await publishMessage(api, copies[at]));
      if (isPlain) return (await makeReady(queue, api, stored, ack)) && !(await this.#wasDeleted(api, job));
      if (ack && entry) await records.finish(api, entry, { parked: stored, isPrepared: true, ack });
      else await this.#finish(api, job);
      return isChanged;
    });
    return allEnded(running);
  }

  /** True if an adopted job was cancelled before its record had followed it to the copy. */
  async #wasDeleted(api: JetStreamApi, { entry, identity }: ListedJob): Promise<boolean> {
    if (entry === undefined || !isAdopted(entry.value)) return false;
    const record = (await this.#deps.queue.store.read<JobRecord>(api, entry.key))?.value;
    return record?.state === "cancelled" && isSameLocation(record.message, identity.location);
  }

  /**
   * Carries out the job's record. For a stale ref, this completes an earlier call that has failed halfway.
   */
  async #finish(api: JetStreamApi, { entry, identity }: ListedJob): Promise<void> {
    const { records } = this.#deps;
    if (entry === undefined || !isTracked(entry.value)) return;
    if (isSettling(entry.value)) {
      // Lookups show the job as held until its ack is carried out, and its worker may have died.
      if (entry.value.state === "done") await records.awaitEnd(api, entry.key);
      return;
    }
    await records.finish(api, entry);
    const { location } = identity;
    if (!isSameLocation(entry.value.message, location) && isLeftBehind(entry.value, identity))
      await records.discard(api, entry.value, location);
  }
}

/** True if the record says that the job moves to the ready ones, but still points to this message. */
function isBecomingReady(record: JobRecord | undefined, { location }: Identity): boolean {
  return record?.move === "ready" && isSameLocation(record.message, location);
}

function payloadsOfCopy({ stored }: RefMessage): { payload: RawBody }[] {
  return [{ payload: stored.data }, { payload: readEnvelope(stored.headers).saved ?? "" }];
}

/** A producer that died may have left a tracked job without its record. A change then writes that. */
function hasRecord({ turn }: Identity, record: JobRecord | undefined): boolean {
  return turn !== undefined || isTracked(record);
}

/** Returns the record with this message as the job's own, or undefined if the job has left the message. */
function recordAt(identity: Identity, record: JobRecord | undefined): JobRecord | undefined {
  if (isSameLocation(record?.message, identity.location)) return record;
  return record && isAdopted(record) ? undefined : withMessage(record, identity);
}
