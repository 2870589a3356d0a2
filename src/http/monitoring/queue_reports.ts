/**
 * Reads and diagnoses all queues, for `GET /v1/queues` and the metrics.
 *
 * @module
 */
import type { QueueSizes } from "../../broker.ts";
import { QueueAbsentError, shownReason } from "../../errors.ts";
import type { Platform } from "../../platform.ts";
import { TROUBLES, type TroubledRuns, troubledRuns } from "../../producer/problems.ts";
import { diagnoseQueues, type QueueCondition } from "../../worker/diagnosis/diagnose_queues.ts";
import { fromNote } from "../../worker/drain/last_drain.ts";
import { type RecentRow, recentRows } from "../../worker/drain/recent_counts.ts";
import type { QueueStats } from "../../worker/events.ts";
import {
  activityOf,
  type QueueActivity,
  type QueueReading,
  suspicionsOf,
} from "../../worker/history/activity.ts";
import type { StoredHistory } from "../../worker/history/entries.ts";
import type { RunningWorker } from "../../worker/worker.ts";
import type { WorkerHistory } from "../history/in_memory.ts";
import type { QueueRegistry } from "../registry.ts";
import { readWithinLimit } from "./request_limit.ts";

export interface QueueRouteOptions {
  readonly registry: QueueRegistry;
  readonly platform: Platform;
  readonly worker: RunningWorker | undefined;
  /** Remembers the sizes. */
  readonly history: WorkerHistory | undefined;
}

/** One queue in the answer of `GET /v1/queues`. */
export interface QueueReport extends QueueCondition {
  readonly queue: string;
  /** Set if the worker does not declare the queue. Its sizes may be a minute old. */
  readonly declared?: false;
  /** Set if the other routes refuse the queue. A Worker serves only the queues that it declares. */
  readonly served?: false;
  /** Why the queue could not be read. */
  readonly error?: string;
  /** `null` if the broker cannot count jobs, and with `error`. */
  readonly sizes: QueueSizes | null;
  /** `null` if no worker runs beside the app. */
  readonly stats: QueueStats | null;
  /** The work of all workers. Left out if the store has no history of the queue, and no warning. */
  readonly activity?: QueueActivity;
  /** The time since a worker last had a job, in milliseconds. Left out if no job is known. */
  readonly idleMs?: number;
  /** For how long a schedule or Eddy's own upkeep has been due, in milliseconds. Left out if none is. */
  readonly recordOverdueMs?: number;
  /** Left out if no run needs attention. */
  readonly runs?: TroubledRuns;
}

export interface QueueReports {
  readonly queues: readonly QueueReport[];
  /** The histories in the store, by queue. */
  readonly stored: ReadonlyMap<string, StoredHistory>;
  /** The counts in the notes of drains, where the broker keeps no history. */
  readonly recent: readonly RecentRow[];
  /** The queues whose broker can tell if they are drained. */
  readonly judged: ReadonlySet<string>;
  /** The number of the worker's selected queues for which the invocation had no request left. */
  readonly omitted: number;
  /** If the requests ran out, the position of the next queue among the selected ones. */
  readonly next: number | undefined;
  /** The number of undeclared queues that were read, also of those that are not listed. */
  readonly searched: number;
  /** Why undeclared queues may be missing. */
  readonly searchError: string | undefined;
}

interface Selection {
  /** Selects queues by their index in the whole list. */
  readonly isSelected: (index: number) => boolean;
  readonly withRuns?: boolean;
  /** By default, the list has only queues that the other routes accept. Callers loop over it. */
  readonly withUndeclared?: boolean | undefined;
}

type Reading = QueueReading & Pick<QueueReport, "queue" | "runs" | "error">;
/** Adds the queue's name and its runs. */
type Complete = (queue: string, reading: QueueReading) => Promise<Reading>;

/**
 * Returns the sizes and counters of the worker's queues, and the sizes of the undeclared ones.
 *
 * @throws {BrokerError} if the broker is down.
 */
export async function reportQueues(
  { registry, platform, worker, history }: QueueRouteOptions,
  { isSelected, withRuns = true, withUndeclared = registry.servesUndeclared }: Selection,
): Promise<QueueReports> {
  const stats = new Map(worker?.stats().map((one) => [one.queue, one]));
  const { names, showsHistory } = registry;
  const isServed = (queue: string): boolean => registry.servesUndeclared || names.includes(queue);
  const complete: Complete = async (queue, reading) => {
    const isSuspected = suspicionsOf(showsHistory ? reading : { sizes: null }, stats.get(queue));
    // Return before `registry.target`, which may spend a request on opening the queue.
    if (!withRuns || !isServed(queue) || !TROUBLES.some(isSuspected)) return { queue, ...reading };
    const runs = await troubledRuns(await registry.target(queue), reading.sizes, isSuspected);
    return { queue, ...reading, ...runs };
  };
  const selected = names.filter((_, index) => isSelected(index));
  const own = await readOwn(registry, selected, complete);
  // Undeclared queues come last, so that they cannot use up the requests for the worker's own.
  const undeclared: Undeclared =
    withUndeclared && own.length === selected.length
      ? await readAllUndeclared(registry, (index) => isSelected(names.length + index), complete)
      : { readings: [], hasMore: own.length < selected.length };
  const readings = [...own, ...undeclared.readings];
  const conditions = await diagnoseQueues(registry.app, new Map(readings.map((one) => [one.queue, one])));

  const queues: QueueReport[] = [];
  const stored = new Map<string, StoredHistory>();
  const judged = new Set<string>();
  for (const reading of readings) {
    const { queue, sizes, runs, error, lastAt, recordOverdueMs } = reading;
    const report: QueueReport = {
      queue,
      sizes,
      stats: stats.get(queue) ?? null,
      ...(error && { error }),
      ...(runs && { runs }),
      ...conditions.get(queue),
      ...(showsHistory && activityOf(reading, platform.wallNow())),
      ...(showsHistory && lastAt && { idleMs: Math.max(0, Math.round(platform.wallNow() - lastAt)) }),
      ...(recordOverdueMs && { recordOverdueMs: Math.round(recordOverdueMs) }),
      ...(!names.includes(queue) && { declared: false }),
      ...(!isServed(queue) && { served: false }),
    };
    if (!isListed(report)) continue;
    queues.push(report);
    if (sizes !== null) history?.sized(queue, sizes);
    if (showsHistory && lastAt !== undefined) judged.add(queue);
    if (showsHistory && isServed(queue) && reading.stored !== undefined) stored.set(queue, reading.stored);
  }
  return {
    queues,
    stored,
    recent: readings
      .flatMap(({ drainNote }) => recentRows(fromNote(drainNote)?.recent, platform.wallNow()))
      .filter(([queue]) => showsHistory && isServed(queue)),
    judged,
    omitted: selected.length - own.length,
    next: undeclared.hasMore ? readings.length : undefined,
    searched: undeclared.readings.length,
    searchError:
      undeclared.hasMore && readings.length === 0 ? "The invocation has no request left" : undeclared.error,
  };
}

/** A queue that the app does not serve is probably another app's, unless nothing drains it. */
function isListed({
  declared,
  served,
  sizes,
  diagnosis,
  activity,
  unhandledSchedules,
}: QueueReport): boolean {
  if (served === false)
    return diagnosis?.cause === "no-handler" || (activity?.undrainedMs ?? unhandledSchedules) !== undefined;
  return declared !== false || sizes !== null;
}

function readOwn(registry: QueueRegistry, names: readonly string[], complete: Complete): Promise<Reading[]> {
  let isBrokerUp = false;
  const read = async (queue: string): Promise<Reading> => {
    const reading = await registry.read(queue);
    isBrokerUp = true;
    return await complete(queue, reading);
  };
  return readWithinLimit(registry.app.platform, names, read, async (queue, error) => {
    isBrokerUp ||= await registry.isBrokerUp();
    if (!isBrokerUp) throw error;
    return { queue, sizes: null, error: shownReason(error) };
  });
}

interface Undeclared {
  readonly readings: readonly Reading[];
  /** True if the invocation's requests ran out. */
  readonly hasMore: boolean;
  readonly error?: string | undefined;
}

async function readAllUndeclared(
  registry: QueueRegistry,
  isSelected: Selection["isSelected"],
  complete: Complete,
): Promise<Undeclared> {
  try {
    const search = await registry.undeclared();
    const names = search.names.filter((_, index) => isSelected(index));
    let { error } = search;
    const read = async (queue: string) => complete(queue, await registry.readUndeclared(queue, search));
    const readings = await readWithinLimit(registry.app.platform, names, read, async (queue, thrown) => {
      if (!(thrown instanceof QueueAbsentError)) error ??= `${queue}: ${shownReason(thrown)}`;
      return { queue, sizes: null };
    });
    return { readings, hasMore: readings.length < names.length, error };
  } catch (error) {
    if (!registry.app.platform.requestMeter?.isLimitError(error)) throw error;
    return { readings: [], hasMore: true };
  }
}
