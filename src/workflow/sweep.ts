/**
 * Deletes the pages of runs that are gone, however they went. Workers call it when owner records are due.
 *
 * Deleting the values of a live run is the worst outcome. So pages go only after two lookups, minutes apart,
 * have missed their job.
 *
 * @module
 */

import {
  type ClearedState,
  type FullQueue,
  MAX_RECORDS,
  type QueueRecord,
  type RecordPage,
  type RecordWrite,
} from "../broker.ts";
import type { FullTarget } from "../job/control_target.ts";
import { TRIM_RECORD } from "../job/dead_letters.ts";
import { END_DUE_PREFIX } from "../job/ends/records.ts";
import { GROUP_IDS, reviewGroupId } from "../job/groups/id_records.ts";
import {
  deletePages,
  FIRST_SWEEP_MS,
  OWNERS,
  type Owner,
  ownerWrite,
  pageDeletions,
  pagesOf,
  pagesOfRun,
} from "../job/pages.ts";
import { PAUSES } from "../job/paused_keys/store.ts";
import { readSaved } from "../job/saved.ts";
import { asError, type Send } from "../util/async.ts";
import { ALARM_PREFIX, ring } from "./alarm.ts";
import { KEPT_PREFIX, keptIn } from "./journal/kept_messages.ts";
import { LIST_DUE_PREFIX } from "./list/due.ts";
import { unlistCleared } from "./list/removal.ts";
import { sweepList } from "./list/sweep.ts";

const LONGEST_GAP_MS = 86_400_000;
/** One call handles this many owners, so that the queue's claims and schedules are not held up. */
const MAX_OWNERS = 20;
/** An owner with fewer pages is deleted in one write with the other owners. */
const MAX_PAGES_IN_BATCH = MAX_RECORDS / MAX_OWNERS - 1;
/** The gap between owners that are put off together, in milliseconds. */
const SPREAD_MS = 1_000;

interface SweepDeps {
  readonly queue: FullQueue;
  readonly send: Send;
  /** Unix milliseconds. */
  readonly now: number;
  /** How long the queue keeps done jobs, in milliseconds. Undefined if that is unknown. */
  readonly keepDoneMs: number | undefined;
  /** Reports that accepted work was deleted. */
  dropped(id: string, message: string): void;
}

/** True for a due record that belongs to runs, groups, ended jobs or paused keys, and not to a schedule. */
export function isOfRuns({ name }: QueueRecord): boolean {
  return [
    OWNERS.after,
    LIST_DUE_PREFIX,
    KEPT_PREFIX,
    PAUSES,
    ALARM_PREFIX,
    TRIM_RECORD,
    GROUP_IDS.after,
    END_DUE_PREFIX,
  ].some((prefix) => name.startsWith(prefix));
}

/** Handles some of the due records of runs. Returns false if another worker is doing the same. */
export async function sweepDue(deps: SweepDeps, { records, hasMore }: RecordPage): Promise<boolean> {
  const { queue, send } = deps;
  const alarms = records.filter(({ name }) => name.startsWith(ALARM_PREFIX));
  for (const record of alarms.slice(0, MAX_OWNERS)) if (!(await ring(queue, send, record))) return false;
  const owners = records.filter(({ name }) => name.startsWith(OWNERS.after));
  const ofList = records.find(({ name }) => name.startsWith(LIST_DUE_PREFIX));
  if (ofList !== undefined) await sweepList(deps, ofList);
  const kept = records.filter(({ name }) => name.startsWith(KEPT_PREFIX));
  for (const record of kept.slice(0, MAX_OWNERS)) if (!(await dropKept(deps, record))) return false;
  const groupIds = records.filter(({ name }) => name.startsWith(GROUP_IDS.after));
  for (const record of groupIds.slice(0, MAX_OWNERS)) if (!(await reviewGroupId(deps, record))) return false;
  if (hasMore && owners.length > MAX_OWNERS) {
    // Puts them all off, because so many due owners fill the page and may hide a schedule that is due.
    const writes = owners.map((one, n) => ownerWrite(one, readOwner(one), FIRST_SWEEP_MS + n * SPREAD_MS));
    return await send("writeRecords", () => queue.writeRecords(writes, []));
  }
  const some = owners.slice(0, MAX_OWNERS);
  const unused = some.filter((record) => readOwner(record).job === undefined);
  const used = some.filter((record) => !unused.includes(record));
  return (await deleteAll(deps, unused)) && (await reviewAll(deps, used));
}

/** Deletes the pages of these owners, and then the owners. Returns false after a conflict. */
async function deleteAll(deps: SweepDeps, owners: readonly QueueRecord[]): Promise<boolean> {
  const { queue, send } = deps;
  const known = owners.flatMap((record) => pageDeletions(runOf(record), readOwner(record).pages));
  // If this fails or leaves pages, the reads below find them.
  if (known.length <= MAX_RECORDS) await writeAll(deps, known);
  const writes: RecordWrite[] = [];
  const failure = await untilFailure(owners, async (record) => {
    const query = { kind: "range", ...pagesOf(runOf(record)), limit: MAX_PAGES_IN_BATCH } as const;
    const { records, hasMore } = await send("readRecords", () => queue.readRecords(query));
    if (hasMore || records.length === MAX_PAGES_IN_BATCH)
      return deletePages(queue, runOf(record), readOwner(record).pages, { send });
    for (const one of [...records, record]) writes.push({ ...one, ifVersion: one.version, value: undefined });
  });
  return writeAll(deps, writes, failure);
}

/** Looks up the jobs of these owners, and stores when each is due again. Returns false after a conflict. */
async function reviewAll(deps: SweepDeps, owners: readonly QueueRecord[]): Promise<boolean> {
  const { queue, send } = deps;
  // No lookup finds a job in the batch of an interrupted move.
  const isMoving =
    owners.some((record) => readOwner(record).wasMissed) &&
    (await send("moveOut", async () => queue.moveOut?.(0))) !== undefined;
  const writes: RecordWrite[] = [];
  const failure = await untilFailure(owners, async (record) => {
    writes.push(ownerWrite(record, ...(await review(deps, record, isMoving))));
  });
  return writeAll(deps, writes, failure);
}

/** Calls `visit` for each record. Returns the error that ended this early, as when a drain has no request. */
async function untilFailure(
  records: readonly QueueRecord[],
  visit: (record: QueueRecord) => Promise<void>,
): Promise<Error | undefined> {
  try {
    for (const record of records) await visit(record);
    return undefined;
  } catch (error) {
    return asError(error);
  }
}

/** Stores how far the work has got, and then throws the failure that ended it. */
async function writeAll(
  { queue, send }: SweepDeps,
  writes: RecordWrite[],
  failure?: Error,
): Promise<boolean> {
  const isWritten = writes.length === 0 || (await send("writeRecords", () => queue.writeRecords(writes, [])));
  if (failure !== undefined) throw failure;
  return isWritten;
}

/** Deletes kept messages, unless their run has come and may yet take them. Returns false after a conflict. */
async function dropKept({ queue, send, now, dropped }: SweepDeps, record: QueueRecord): Promise<boolean> {
  const { id, messages } = keptIn(record);
  const job = messages.length > 0 ? await send("find", () => queue.find(id)) : undefined;
  const isKept = job !== undefined && job.state !== "done";
  const change = isKept ? { dueInMs: LONGEST_GAP_MS } : { value: undefined };
  const write = { ...record, ifVersion: record.version, version: String(now), ...change };
  if (!(await send("writeRecords", () => queue.writeRecords([write], [])))) return false;
  if (messages.length > 0 && !isKept) dropped(id, "No run has taken these messages, so they are dropped");
  return true;
}

/** Looks up an owner's job. Returns the owner's next value, and in how many milliseconds it is due. */
async function review(
  { queue, send, now, keepDoneMs = Infinity }: SweepDeps,
  record: QueueRecord,
  isMoving: boolean,
): Promise<[Owner, number]> {
  const { job: id = "", at, pages, marks, wasMissed } = readOwner(record);
  const run = runOf(record);
  const job = await send("find", () => queue.find(id));
  const owned = pagesOfRun(readSaved(job?.saved));
  // A job that is done but does not own these pages is another job with the same id, and counts as a miss.
  if (job === undefined || (job.state === "done" && !owned.has(run)))
    return wasMissed && !isMoving
      ? [{ at, pages, marks }, 0]
      : [{ job: id, at, pages, marks, wasMissed: true }, FIRST_SWEEP_MS];
  const gapMs = Math.min(now - at, LONGEST_GAP_MS, (job.doneAt ?? Infinity) + keepDoneMs - now);
  return [{ job: id, at, pages: owned.get(run) ?? pages, marks }, Math.max(FIRST_SWEEP_MS, Math.ceil(gapMs))];
}

/** Call after the jobs of these states were cleared. */
export async function afterClear(target: FullTarget, states: readonly ClearedState[]): Promise<void> {
  await sweepGone(target.queue);
  await unlistCleared(target, states);
}

/** Has the queue's workers look for the jobs of all pages now. */
export async function sweepGone(queue: FullQueue): Promise<void> {
  // Without an index, each lookup would search the queue. Workers sweep the records when they are due.
  if (queue.lacksJobIndex) return;
  for (let after: string | undefined = OWNERS.after; after !== undefined;) {
    const page = await queue.readRecords({ kind: "range", ...OWNERS, after });
    const writes = page.records.flatMap((record) => {
      const owner = readOwner(record);
      return owner.wasMissed || owner.isArriving ? [] : ownerWrite(record, owner, 0);
    });
    if (writes.length > 0 && !(await queue.writeRecords(writes, []))) continue;
    after = page.hasMore ? page.records.at(-1)?.name : undefined;
  }
}

function runOf({ name }: QueueRecord): string {
  return name.slice(OWNERS.after.length);
}

function readOwner({ value }: QueueRecord): Owner {
  return JSON.parse(value);
}
