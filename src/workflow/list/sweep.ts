/**
 * Deletes the entries of runs that no longer exist. Each sweep starts from a due record. An empty record asks
 * to sweep the oldest done or cancelled runs. Any other record holds a {@linkcode ListCheck}.
 *
 * @module
 */
import type { FullQueue, JobState, QueueRecord, RecordWrite } from "../../broker.ts";
import {
  AFTER_ALL_PLACES,
  placeOfEnd,
  RUN_ENDS_PREFIX,
  type RunEntry,
  recordsOf,
} from "../../job/list/entries.ts";
import { hasEnded } from "../../job/list/types.ts";
import { storedId } from "../../names.ts";
import type { Send } from "../../util/async.ts";
import { dailyCheck, dueAtInName, type ListCheck, sweepAt } from "./due.ts";
import { entriesAt, scan } from "./list.ts";
import { placeOf, RUNS_PER_WRITE, unlist } from "./outside_changes.ts";

/** One round looks up at most this many jobs. */
const MAX_LOOKUPS = 10;
/** A broker may drop runs in another order if they ended within this time, in milliseconds. */
const ORDER_SLACK_MS = 1_000;
/** The states of the jobs of each kind of run. */
const JOB_STATES = { failed: ["dead"], done: ["done"], unfinished: ["ready", "delayed", "held"] } as const;

interface ListSweep {
  readonly queue: FullQueue;
  readonly send: Send;
  /** Unix milliseconds. */
  readonly now: number;
}

/** Does one round of the work that a due record asks for. The record stays due until all is done. */
export function sweepList(deps: ListSweep, record: QueueRecord): Promise<void> {
  return record.value === "" ? sweepOldest(deps, record) : checkJobs(deps, record);
}

/** Removes the runs that have expired. If there are none, looks whether the queue has dropped its oldest. */
async function sweepOldest(deps: ListSweep, record: QueueRecord): Promise<void> {
  const { queue, send, now } = deps;
  const query = {
    kind: "range",
    after: RUN_ENDS_PREFIX,
    before: RUN_ENDS_PREFIX + AFTER_ALL_PLACES,
    limit: RUNS_PER_WRITE,
  } as const;
  const pointers = (await send("readRecords", () => queue.readRecords(query))).records.map(
    ({ name }) => name,
  );
  if (pointers.length === 0) return replace(deps, record, undefined);
  const stored = await send("readRecords", () => entriesAt(queue, pointers.map(placeOfEnd)));
  const owners = new Map(
    stored.flatMap((entry) => recordsOf(entry).map(({ name }) => [name, entry] as const)),
  );
  const entries = pointers.flatMap((name) => owners.get(name) ?? []);
  const strays = pointers.filter((name) => !owners.has(name));
  const expiries = entries.map(({ expiresAt = 0 }) => expiresAt);
  let gone = entries.filter(({ expiresAt = 0 }) => expiresAt <= now);
  if (gone.length + strays.length === 0)
    ({ gone } = await lookUp(
      deps,
      entries,
      (entry, kept) => entry.changedAt > kept.changedAt + ORDER_SLACK_MS,
    ));
  if (gone.length + strays.length > 0) return void (await unlist(queue, gone, strays, send));
  return replace(deps, record, undefined, sweepAt(Math.max(Math.min(...expiries), dueAtInName(record)), now));
}

async function checkJobs(deps: ListSweep, record: QueueRecord): Promise<void> {
  const { queue, send, now } = deps;
  const check: ListCheck = JSON.parse(record.value);
  const { after = "", before = AFTER_ALL_PLACES, kind, onlyUnsure } = check;
  const page = await send("readRecords", () => scan(queue, [], { after, before, limit: 200 }));
  const entries = page.entries.filter(
    (entry) => (kind === undefined || kind === kindOf(entry)) && (!onlyUnsure || isUnsure(entry)),
  );
  const isEmpty =
    kind && !onlyUnsure && entries.length > MAX_LOOKUPS && (await hasNone(deps, JOB_STATES[kind]));
  const { gone, count } = isEmpty
    ? { gone: entries.slice(0, RUNS_PER_WRITE), count: Math.min(entries.length, RUNS_PER_WRITE) }
    : await lookUp(deps, entries);
  const strays = (page.entries.length === 0 && check.strays) || [];
  if (gone.length + strays.length > 0 && !(await unlist(queue, gone, strays, send))) return;
  const reach = count < entries.length ? entries[count - 1]?.place : page.reach;
  const hasFound = check.hasFound || gone.length < count;
  if (reach !== undefined) return replace(deps, record, { ...check, after: reach, hasFound });
  const tomorrow = onlyUnsure && hasFound ? dailyCheck(Math.max(now, dueAtInName(record)), now) : undefined;
  return replace(deps, record, undefined, tomorrow);
}

/** True for a child, and for an entry that a caller wrote last. A caller's version is 0 or a fraction. */
function isUnsure({ isChild, version }: RunEntry): boolean {
  return isChild === true || version === 0 || !Number.isInteger(version);
}

function kindOf({ state }: RunEntry): keyof typeof JOB_STATES {
  return state === "failed" ? state : hasEnded(state) ? "done" : "unfinished";
}

/** True if the queue has no job in these states. That is common after a clear, and saves the lookups. */
async function hasNone({ queue, send }: ListSweep, states: readonly JobState[]): Promise<boolean> {
  for (const state of states)
    if ((await send("peek", () => queue.peek(state, 1, { withBodies: false }))).length > 0) return false;
  return true;
}

/**
 * Looks up the jobs of the first entries. Returns how many it has looked up, and those that are gone.
 *
 * @param isBeyond ends the lookups. It gets the next entry, and the first one whose job exists.
 */
async function lookUp(
  { queue, send }: ListSweep,
  entries: readonly RunEntry[],
  isBeyond?: (entry: RunEntry, kept: RunEntry) => boolean,
): Promise<{ readonly gone: RunEntry[]; readonly count: number }> {
  const gone: RunEntry[] = [];
  let [kept, count]: [RunEntry | undefined, number] = [undefined, 0];
  try {
    for (const entry of entries.slice(0, MAX_LOOKUPS)) {
      if (kept && isBeyond?.(entry, kept)) break;
      const job = await send("find", () => queue.find(storedId(entry.id), JOB_STATES[kindOf(entry)]));
      // Several dead letters can share an id, and a lookup shows only one of them.
      if (job && (entry.state === "failed" || placeOf(queue.name, job) === entry.place)) kept ??= entry;
      else gone.push(entry);
      count += 1;
    }
  } catch (error) {
    // A drain may have no request left for more. It must still store how far it has got.
    if (count === 0) throw error;
  }
  return { gone, count };
}

/** Replaces or deletes a due record, and adds the next one unless it exists. */
async function replace(
  { queue, send }: ListSweep,
  { name, version }: QueueRecord,
  check: ListCheck | undefined,
  next?: Omit<RecordWrite, "ifVersion">,
): Promise<void> {
  const known =
    next && (await send("readRecords", () => queue.readRecords({ kind: "named", names: [next.name] })));
  const writes: RecordWrite[] = [
    ...(next && known?.records.length === 0 ? [{ ...next, ifVersion: undefined }] : []),
    {
      name,
      ifVersion: version,
      version: String(Number(version) + 1),
      ...(check ? { value: JSON.stringify(check), dueInMs: 0 } : { value: undefined }),
    },
  ];
  await send("writeRecords", () => queue.writeRecords(writes, []));
}
