/**
 * Clears tracked jobs. Their parents, children and groups have to learn of it.
 *
 * @module
 */
import type { JobState } from "../../../src/broker.ts";
import { allEnded } from "../../kit/core.ts";
import type { JetStreamApi } from "../connection/jetstream_api.ts";
import { isNearlyFull } from "../full/headroom.ts";
import { StreamFullError } from "../full/refusal.ts";
import { freeIds } from "../ids/freed_ids.ts";
import { hasOwnId } from "../messages/identity.ts";
import type { NatsQueueState } from "../queue_state.ts";
import type { Lookup } from "./lookup.ts";
import {
  cancelled,
  hasEnded,
  isAdopted,
  isPending,
  JOB,
  type JobRecord,
  onlyKeepsSignals,
  trailOf,
} from "./record.ts";
import type { JobEntry, JobRecords } from "./record_store.ts";

interface ClearingDeps {
  readonly queue: NatsQueueState;
  readonly lookup: Lookup;
  readonly records: JobRecords;
}

/**
 * Cancels the tracked jobs in these states, and calls `purge` to remove the messages. The effects come last,
 * because they may make other jobs ready.
 *
 * Without room for tombstones, the messages go first, and their records are removed.
 *
 * @returns how many jobs `purge` has removed.
 */
export async function clearJobs(
  api: JetStreamApi,
  deps: ClearingDeps,
  states: readonly JobState[],
  purge: () => Promise<number>,
): Promise<number> {
  const { queue, records } = deps;
  let isFull =
    (await queue.store.has(api, `${JOB}.>`)) && isNearlyFull(await api.streamInfo(queue.names.state));
  // Jobs that were cancelled earlier, but whose message is still stored. They must not count as cleared.
  const stayed: JobRecord[] = [];
  const seen = new Set<string>();
  const before = await cancelEach(api, deps, async (entry) => {
    const { key, value } = entry;
    // The scan meets a record again after cancelling it, which must not count as an earlier cancel.
    const wasCancelled = value.state === "cancelled" && !seen.has(key);
    seen.add(key);
    if (wasCancelled && !isPending(value) && (await records.load(api, value, value.message)))
      stayed.push(value);
    if (isFull && !hasEnded(value)) return undefined;
    return cancelInStates(api, deps, states, entry).catch((error) => {
      if (!(error instanceof StreamFullError)) throw error;
      isFull = true;
      return undefined;
    });
  });
  let removed = await purge();
  for (const record of stayed)
    if (removed > 0 && !(await records.load(api, record, record.message))) removed -= 1;
  const dropped = isFull
    ? await cancelEach(api, deps, (entry) => dropIfPurged(api, deps, states, entry))
    : [];
  // Jobs that moved meanwhile may have lost their messages too.
  const after = await cancelEach(api, deps, (entry) => cancelIfPurged(api, deps, states, entry));
  for (const page of [...before, ...dropped, ...after]) {
    await allEnded(page.map((entry) => records.finish(api, entry)));
    const own = page.filter(({ value }) => hasOwnId(value.uid));
    await freeIds(
      queue,
      api,
      own.map(({ value }) => ({ id: value.id, messages: trailOf(value) })),
    );
  }
  return removed;
}

/** Passes each record to `cancel`. Returns the entries that it has cancelled, in pages. */
async function cancelEach(
  api: JetStreamApi,
  { queue: { store, names }, records }: ClearingDeps,
  cancel: (entry: JobEntry) => Promise<JobEntry | undefined>,
): Promise<JobEntry[][]> {
  const pages: JobEntry[][] = [];
  if (!(await store.has(api, `${JOB}.>`))) return pages;
  const { state } = await api.streamInfo(names.state);
  for await (const page of store.pages<JobRecord>(api, `${JOB}.>`)) {
    const entries = await allEnded((await records.withoutRevived(api, page)).map(cancel));
    pages.push(entries.filter((entry): entry is JobEntry => entry?.value.state === "cancelled"));
    // Stops at the end that the stream had at first. Otherwise busy workers would keep the scan going.
    if (page.some(({ revision }) => revision > state.last_seq)) break;
  }
  return pages;
}

async function cancelInStates(
  api: JetStreamApi,
  { queue, lookup }: ClearingDeps,
  states: readonly JobState[],
  entry: JobEntry,
): Promise<JobEntry | undefined> {
  // An earlier cancel may have failed halfway.
  if (hasEnded(entry.value)) return isPending(entry.value) ? entry : undefined;
  const cancel = async (record: JobRecord | undefined): Promise<JobRecord | undefined> => {
    const state = record && (await clearedAs(api, lookup, record));
    return record && state && states.includes(state) ? cancelled(record, queue.name) : undefined;
  };
  return queue.store.update(api, entry.key, cancel, entry);
}

/** Returns the state that a job has for a clear. */
async function clearedAs(
  api: JetStreamApi,
  lookup: Lookup,
  record: JobRecord,
): Promise<JobState | undefined> {
  const state = await lookup.stateOf(api, record);
  return state === "delayed" && record.message?.isPaced ? "ready" : state;
}

async function cancelIfPurged(
  api: JetStreamApi,
  deps: ClearingDeps,
  states: readonly JobState[],
  entry: JobEntry,
): Promise<JobEntry | undefined> {
  const {
    queue: { store },
    lookup,
    records,
  } = deps;
  const { key, value } = entry;
  if (hasEnded(value)) return undefined;
  if (onlyKeepsSignals(value)) {
    if (await lookup.isGone(api, value)) await store.remove(api, entry);
    return undefined;
  }
  // Its next message may have been published and purged already.
  if (value.move !== undefined) await records.finish(api, entry);
  const known = value.move === undefined ? entry : undefined;
  return store.update<JobRecord>(api, key, (record) => tombstoneIfPurged(api, deps, states, record), known);
}

/** Removes the record of a purged job, unless its cancel has effects. Returns its unstored tombstone. */
async function dropIfPurged(
  api: JetStreamApi,
  deps: ClearingDeps,
  states: readonly JobState[],
  entry: JobEntry,
): Promise<JobEntry | undefined> {
  const value = await tombstoneIfPurged(api, deps, states, entry.value);
  if (value === undefined || isPending(value) || isPending(entry.value)) return undefined;
  await deps.queue.store.remove(api, entry);
  return { ...entry, value };
}

async function tombstoneIfPurged(
  api: JetStreamApi,
  { queue, lookup, records }: ClearingDeps,
  states: readonly JobState[],
  record: JobRecord | undefined,
): Promise<JobRecord | undefined> {
  // An adopted job may have moved on without its record, which keeps no id meanwhile.
  if (record?.message === undefined || record.state === "held" || isAdopted(record)) return undefined;
  const were = [
    record.message.isPaced ? "ready" : record.message.state,
    await clearedAs(api, lookup, record),
  ];
  const isPurged = states.some((state) => were.includes(state)) && (await records.lacksMessage(api, record));
  return isPurged ? { ...cancelled(record, queue.name), move: undefined } : undefined;
}
