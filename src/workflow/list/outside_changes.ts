/**
 * Changes the index from outside a run. Each change checks the entry's version, so that a worker's newer one
 * stays.
 *
 * @module
 */
import { type Delivery, type FullQueue, MAX_RECORDS, type RecordWrite } from "../../broker.ts";
import { LISTED_HEADER } from "../../define/checked.ts";
import { BrokerError } from "../../errors.ts";
import {
  ALL_RUNS_PREFIX,
  entryOf,
  firstPlace,
  type IndexedJob,
  type RunEntry,
  recordNamesOf,
  recordsOf,
} from "../../job/list/entries.ts";
import { readSaved } from "../../job/saved.ts";
import { STATUSES, type Status } from "../../job/status.ts";
import type { Send } from "../../util/async.ts";
import { entriesAt } from "./list.ts";

/** The records of this many runs fit into one request. */
export const RUNS_PER_WRITE: number = MAX_RECORDS / 25;

type StoredJob = IndexedJob & Pick<Delivery, "saved" | "enqueuedAt">;

export const directly: Send = (_, call) => call();

/** Returns undefined for a job that has never been listed. */
export function placeOf(queue: string, job: StoredJob): string | undefined {
  const place = job.saved?.includes('"listing":') ? readSaved(job.saved).listing?.place : undefined;
  return place ?? (LISTED_HEADER in job.headers ? firstPlace(queue, job, job.enqueuedAt) : undefined);
}

/** Lists ended runs as ready, after they were redriven or restarted. */
export function listAsReady(queue: FullQueue, jobs: readonly StoredJob[], now: number): Promise<void> {
  const entries = jobs.flatMap((job) => {
    const { listing } = readSaved(job.saved);
    return listing ? entryOf(job, listing) : [];
  });
  return listAs(queue, entries, "ready", now);
}

/**
 * Lists a run as paused or resumed before a worker has seen the request. A later bulk action then finds the
 * run under its new state.
 */
export async function listRequested(
  queue: FullQueue,
  job: StoredJob,
  state: Status,
  now: number,
): Promise<void> {
  const place = placeOf(queue.name, job);
  const [entry] = place === undefined ? [] : await entriesAt(queue, [place]);
  const isCurrent = entry && Math.floor(entry.version) === (readSaved(job.saved).listing?.version ?? 0);
  if (isCurrent && (entry.state === "paused") !== (state === "paused"))
    await listAs(queue, [entry], state, now);
}

/** Gives up if the broker fails, because a worker lists these runs anyway. */
async function listAs(queue: FullQueue, all: RunEntry[], state: Status, now: number): Promise<void> {
  const writesFor = (entry: RunEntry): RecordWrite[] => {
    const cleared = {
      step: undefined,
      error: undefined,
      failingSince: undefined,
      notUndone: undefined,
      cannotResume: undefined,
      expiresAt: undefined,
    };
    // Workers write whole numbers, so a fraction never equals one of their versions.
    const version = Math.floor(entry.version) + (state === "paused" ? 0.25 : 0.5);
    const from = recordsOf(entry);
    const to = recordsOf({ ...entry, ...cleared, state, version, changedAt: Math.floor(now) });
    return [...new Set([...from, ...to].map(({ name }) => name))].flatMap((name) => {
      const [old, next] = [from, to].map((records) => records.find((record) => record.name === name));
      if (old?.value === next?.value) return [];
      return { name, ifVersion: old?.version, version: next?.version ?? "1", value: next?.value };
    });
  };
  try {
    while (all.length > 0) {
      let entries = all.splice(0, 4 * RUNS_PER_WRITE);
      while (entries.length > 0 && !(await queue.writeRecords(entries.flatMap(writesFor), []))) {
        const stored = await entriesAt(
          queue,
          entries.map(({ place }) => place),
        );
        const versions = new Map(stored.map(({ place, version }) => [place, version]));
        const left = entries.filter(({ place, version }) => versions.get(place) === version);
        entries = left.length < entries.length ? left : [];
      }
    }
  } catch (error) {
    if (!(error instanceof BrokerError)) throw error;
  }
}

/**
 * Deletes up to `RUNS_PER_WRITE` entries with their pointers, and the records in `others`. Returns false, and
 * deletes nothing, if one has changed.
 */
export async function unlist(
  queue: FullQueue,
  entries: readonly RunEntry[],
  others: readonly string[] = [],
  send = directly,
): Promise<boolean> {
  const names = [...new Set([...others, ...entries.flatMap((entry) => recordNamesOf(entry, STATUSES))])];
  const page = await send("readRecords", () => queue.readRecords({ kind: "named", names }));
  const versions = new Map(entries.map(({ place, version }) => [ALL_RUNS_PREFIX + place, String(version)]));
  // Entries come last, so that they still lead to their pointers if an engine stops halfway.
  const writes = page.records
    .toSorted((a, b) => Number(versions.has(a.name)) - Number(versions.has(b.name)))
    .map(({ name, version }) => ({
      name,
      ifVersion: versions.get(name) ?? version,
      version,
      value: undefined,
    }));
  return writes.length === 0 || send("writeRecords", () => queue.writeRecords(writes, []));
}
