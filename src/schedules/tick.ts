/**
 * Enqueues the jobs of the schedules that are due. A job and its schedule's new position are one write, which
 * only one worker wins. So no time is doubled or left out, and no worker has to lead the others.
 *
 * @module
 */
import { MAIN_RECORD, offers, type QueueRecord, type RecordPage } from "../broker.ts";
import { describeThrown } from "../errors.ts";
import { isOfRuns } from "../workflow/sweep.ts";
import { advance } from "./advance.ts";
import { nameInRecord, readScheduleEntry, type ScheduleEntry, toDueJob } from "./entry.ts";
import { MAX_LENGTH, type ScheduleChange, type ScheduleStore } from "./store.ts";

/** When to try a schedule again that this worker cannot read, in milliseconds. */
const UNREADABLE_MS = 60_000;
/** The most jobs that are looked up before a write, so that a short drain gets to write. */
const MAX_LOOKUPS = 20;

export type ScheduleLog = (
  level: "info" | "error",
  message: string,
  schedule: string,
  error?: unknown,
) => void;

/** Handles the records of runs among those that are due. Returns false after a conflict. */
type Sweep = (due: RecordPage) => Promise<boolean>;

interface Tick extends ScheduleChange {
  /** Set if the run has to be skipped while the job with this id is unfinished. */
  readonly overlap?: { readonly id: string; readonly skipped: ScheduleEntry };
}

/** Advances the schedules that are due. Stops early if another worker is doing the same. */
export async function tickAll(
  store: ScheduleStore,
  log: ScheduleLog,
  sweep: Sweep,
  skipReason?: string,
): Promise<void> {
  for (let hasMore = true; hasMore; ) {
    const page = await store.read({ kind: "due" });
    // Lazily, so that only the jobs of one batch are in memory.
    const ticks = page.records
      .values()
      .filter((record) => !isOfRuns(record))
      .map((record) => tickOf(store, record, log, skipReason));
    for (const batch of store.batches(ticks)) if (!(await writeTicks(store, batch, log))) return;
    hasMore = (await sweep(page)) && page.hasMore;
  }
}

/** Like `tickAll`, for a caller without a claim's reply, which would account for a pause of the queue. */
export async function tickUnlessPaused(
  store: ScheduleStore,
  log: ScheduleLog,
  sweep: Sweep,
  skipReason?: string,
): Promise<void> {
  if ((await store.read({ kind: "due" })).records.length === 0) return;
  const sizes = await store.send("sizes", async () => store.queue.sizes?.());
  if (!sizes?.paused) await tickAll(store, log, sweep, skipReason);
}

function tickOf(store: ScheduleStore, record: QueueRecord, log: ScheduleLog, skipReason?: string): Tick {
  const { name, version, value } = record;
  if (name === MAIN_RECORD) return store.manifestChange(version, JSON.parse(value));
  try {
    const entry = readScheduleEntry(record);
    const most = Math.min(store.queue.limits.maxEnqueue, Math.ceil(MAX_LENGTH / value.length));
    const { skipsOverlap, last } = entry;
    const { runs, next } = advance(entry, store.platform.wallNow(), skipsOverlap ? Infinity : most);
    if (skipReason !== undefined && runs.length > 0) {
      log("error", skipReason, nameInRecord(name), new Error(skipReason));
      return store.change(name, version, next && { ...next, last });
    }
    // The next tick looks this job up. A broker without an index finds a job with `records` quickly.
    const findable = skipsOverlap && !offers(store.queue, "jobIndex") && { records: [] };
    const jobs = (skipsOverlap ? runs.slice(-1) : runs).map((at) => ({
      ...toDueJob(entry, at),
      ...findable,
    }));
    const tick = { ...store.change(name, version, next), jobs };
    if (!skipsOverlap || last === undefined || next === undefined || jobs.length === 0) return tick;
    return { ...tick, overlap: { id: toDueJob(entry, last).id, skipped: { ...next, last } } };
  } catch (error) {
    // Another worker may be able to, for example one that knows its time zone.
    log("error", `The schedule cannot be carried out: ${describeThrown(error)}`, nameInRecord(name), error);
    return {
      write: { name, ifVersion: version, version: store.platform.randomId(), value, dueInMs: UNREADABLE_MS },
    };
  }
}

/** Writes a batch, without the runs that would overlap. Returns false after a conflict. */
async function writeTicks(store: ScheduleStore, ticks: readonly Tick[], log: ScheduleLog): Promise<boolean> {
  const changes: ScheduleChange[] = ticks.filter(({ overlap }) => overlap === undefined);
  for (const { overlap, ...tick } of ticks) {
    if (overlap === undefined) continue;
    const unfinished = await store
      .send("find", () => store.queue.find(overlap.id, ["held", "ready", "delayed"]))
      .catch(async (error: unknown) => {
        // A drain may have no request left for more. The next one continues from here.
        await store.writeAll(changes);
        throw error;
      });
    if (unfinished) log("info", "Skipped a run, because the last one is unfinished", overlap.skipped.name);
    changes.push(unfinished ? store.change(tick.write.name, tick.write.ifVersion, overlap.skipped) : tick);
    if (changes.length >= MAX_LOOKUPS && !(await store.write(changes.splice(0)))) return false;
  }
  return await store.writeAll(changes);
}
