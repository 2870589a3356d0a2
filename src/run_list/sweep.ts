/**
 * Removes runs that are gone from the index. A due record asks for that: one without a value for the runs that
 * are done or cancelled, and a {@linkcode Check} for others.
 *
 * @module
 */
import type { BrokerQueue, JobState, QueueRecord, RecordWrite } from "../broker.ts";
import { storedId } from "../names.ts";
import type { Send } from "../workflow/pages.ts";
import { placeOf, RUNS_PER_WRITE, unlist } from "./changes.ts";
import { sweepAt } from "./commits.ts";
import { DUE, ENDS, facetsOf, hasEnded, LAST, type RunEntry, readEnd } from "./entries.ts";
import { entriesAt, scan } from "./list.ts";

/** One round looks up this many jobs, so that a short drain gets to write. */
const MOST_LOOKUPS = 10;
const DAY_MS = 86_400_000;
const LIVE: readonly JobState[] = ["ready", "delayed", "held"];

/** Asks to look up the jobs of the entries between two places. */
export interface Check {
  readonly after?: string;
  readonly before?: string;
  /** Default: all entries. */
  readonly only?: "failed" | "unfinished" | "children";
}

export interface ListSweep {
  readonly queue: Required<BrokerQueue>;
  readonly send: Send;
  /** Unix milliseconds. */
  readonly now: number;
}

/** Does one round of the work that a due record asks for. Returns true once it is done, and deleted. */
export function sweepList(deps: ListSweep, record: QueueRecord): Promise<boolean> {
  return record.value === "" ? sweepEnded(deps, record) : checkJobs(deps, record);
}

async function sweepEnded(deps: ListSweep, record: QueueRecord): Promise<boolean> {
  const { queue, send, now } = deps;
  const query = { kind: "range", after: ENDS, before: ENDS + LAST, limit: RUNS_PER_WRITE } as const;
  const { records } = await send("readRecords", () => queue.readRecords(query));
  const ends = records.map(readEnd);
  const places = ends.map(({ place }) => place);
  const stored = places.length === 0 ? [] : await send("readRecords", () => entriesAt(queue, places));
  const entries = ends.map(({ place, expiresAt }) =>
    stored.find((entry) => entry.place === place && entry.expiresAt === expiresAt),
  );
  const isGoneAt = async (index: number): Promise<boolean> => {
    const entry = entries[index];
    return entry === undefined || (await isGone(deps, entry));
  };
  let count = ends.filter(({ expiresAt }) => expiresAt <= now).length;
  // A queue that keeps too many drops the oldest first. So all runs before one that is gone are gone too.
  if (count === 0 && ends.length > 0 && (await isGoneAt(0)))
    for (count = ends.length; count > 1 && !(await isGoneAt(count - 1)); ) count >>= 1;
  if (count > 0) {
    const gone = entries.slice(0, count).filter((entry) => entry !== undefined);
    const pointers = records.slice(0, count).map(({ name }) => name);
    await unlist(queue, gone, pointers, send);
    return false;
  }
  const later = ends[0] ? await nextSweeps(deps, Math.max(ends[0].expiresAt, dueAtOf(record))) : [];
  return replace(deps, record, undefined, later);
}

function dueAtOf({ name }: QueueRecord): number {
  return Math.max(0, Number(name.slice(DUE.length)) || 0);
}

/** Returns the writes for the next expiry and the daily check, unless they exist. */
async function nextSweeps({ queue, send, now }: ListSweep, expiresAt: number): Promise<RecordWrite[]> {
  // A broker deletes a child with its parent, and no worker notices that.
  const daily = sweepAt(now, now, DAY_MS);
  const children = { ...daily, name: `${daily.name}c`, value: JSON.stringify({ only: "children" }) };
  const wanted = [sweepAt(expiresAt, now), children];
  const names = wanted.map(({ name }) => name);
  const { records } = await send("readRecords", () => queue.readRecords({ kind: "named", names }));
  return wanted.flatMap((write) =>
    records.some(({ name }) => name === write.name) ? [] : { ...write, ifVersion: undefined },
  );
}

async function checkJobs(deps: ListSweep, record: QueueRecord): Promise<boolean> {
  const { queue, send } = deps;
  const check: Check = JSON.parse(record.value);
  const { after = "", before = LAST, only } = check;
  const facets = only === "failed" ? facetsOf({ state: only }) : [];
  const limit = only === "children" ? 500 : RUNS_PER_WRITE;
  const page = await send("readRecords", () => scan(queue, facets, { after, before, limit }), 2);
  const entries = page.entries
    .filter(({ state }) => !only || (only === "failed" ? state === only : !hasEnded(state)))
    .filter(({ isChild }) => only !== "children" || isChild)
    .sort((a, b) => (a.place < b.place ? -1 : 1));
  // After a clear, the queue often has no such job at all.
  const sizes = only && entries.length > MOST_LOOKUPS && (await send("sizes", () => queue.sizes()));
  const isEmpty = sizes && (only === "failed" ? sizes.dead : sizes.ready + sizes.delayed + sizes.held) === 0;
  const checked = entries.splice(0, isEmpty ? RUNS_PER_WRITE : MOST_LOOKUPS);
  const gone: RunEntry[] = [];
  for (const entry of checked) if (isEmpty || (await isGone(deps, entry))) gone.push(entry);
  if (gone.length > 0 && !(await unlist(queue, gone, [], send))) return false;
  const reach = entries.length > 0 ? checked.at(-1)?.place : page.reach;
  return (await replace(deps, record, reach ? { ...check, after: reach } : undefined)) && reach === undefined;
}

async function isGone({ queue, send }: ListSweep, { id, place, state }: RunEntry): Promise<boolean> {
  const states: readonly JobState[] = state === "failed" ? ["dead"] : hasEnded(state) ? ["done"] : LIVE;
  const job = await send("find", () => queue.find(storedId(id), states));
  // Several dead letters can share an id, and a lookup shows only one of them.
  return job === undefined || (state !== "failed" && placeOf(queue.name, job) !== place);
}

/** Replaces or deletes a due record. */
function replace(
  { queue, send }: ListSweep,
  { name, version }: QueueRecord,
  check: Check | undefined,
  others: readonly RecordWrite[] = [],
): Promise<boolean> {
  const next = check ? { value: JSON.stringify(check), dueInMs: 0 } : { value: undefined };
  const write = { name, ifVersion: version, version: String(Number(version) + 1), ...next };
  return send("writeRecords", () => queue.writeRecords([...others, write], []));
}
