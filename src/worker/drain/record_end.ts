/**
 * Stores how a drain has ended, as far as its budget allows: in the histories of its queues, or in a note.
 *
 * @module
 */
import { BrokerError, BrokerRefusedError, shownReason } from "../../errors.ts";
import { isRateLimited } from "../../loop/polling.ts";
import type { BudgetView } from "../../loop/views.ts";
import { settledWithin } from "../../util/async.ts";
import type { QueueEvents } from "../events.ts";
import type { HistoryRecorder } from "../history_recorder.ts";
import type { WorkerLoopDeps } from "../queue_setup.ts";
import type { WorkerLoop } from "../worker_loop.ts";
import { type DrainNote, fromNote, isNews, type QueueMemos, type SlowQueues, toNote } from "./last_drain.ts";
import { recentRows, withDrain } from "./recent_counts.ts";
import type { DrainReport } from "./report.ts";

/** The longest time that a drain waits for these writes, in milliseconds. */
const WRITE_WAIT_MS = 2_000;
const MAX_ERROR_LENGTH = 500;

type RecordDeps = Pick<WorkerLoopDeps, "broker" | "platform" | "queues" | "history"> & {
  readonly budget: BudgetView;
  readonly memos?: QueueMemos;
};

/**
 * Returns the report with the requests of these writes. Never rejects.
 *
 * @param stored the note that the drain's survey has found.
 */
export async function recordEnd(
  deps: RecordDeps,
  loop: WorkerLoop,
  report: DrainReport,
  stored: string | undefined,
): Promise<DrainReport> {
  const { budget } = deps;
  const { recorders } = loop;
  const slow = report.stopped === "time" ? slowQueues(loop) : undefined;
  for (const recorder of recorders) recorder.warnOfRefusedEnds();
  const busy = recorders.filter(({ isBehind, notedEnd }) => isBehind || notedEnd !== undefined);
  const withoutHistory = recorders.length === 0 ? loop.queueEvents : [];
  const writes =
    busy.length > 0
      ? flushes(busy, report, budget, slow)
      : notes(deps, { report, slow }, stored, withoutHistory);
  if (writes.length === 0) return report;
  await awaitWrites(deps, writes);
  return { ...report, requests: budget.requests.used, ms: Math.floor(budget.time.elapsedMs) };
}

/** Notes why a drain has thrown, unless its broker is away. Never rejects. */
export async function recordFailure(
  deps: RecordDeps,
  thrown: unknown,
  stored: string | undefined,
): Promise<void> {
  if (thrown instanceof BrokerError && !(thrown instanceof BrokerRefusedError)) return;
  const writes = notes(deps, { error: shownReason(thrown).slice(0, MAX_ERROR_LENGTH) }, stored);
  if (writes.length > 0) await awaitWrites(deps, writes);
}

function slowQueues({ state, queueEvents }: WorkerLoop): SlowQueues {
  const limited = state.queues.filter(isRateLimited).map(({ name }) => name);
  return queueEvents.flatMap(({ queue, counters: { started, abandoned, emptyClaims } }) => {
    // A full claim may give no due time, so the last claim alone could hide a rate.
    const hadRoom = emptyClaims > 0 || limited.includes(queue);
    return abandoned > 0 || (started > 0 && !hadRoom) ? [[queue, abandoned] as const] : [];
  });
}

function flushes(
  busy: readonly HistoryRecorder[],
  { stopped }: DrainReport,
  budget: BudgetView,
  slow: SlowQueues = [],
): Promise<void>[] {
  const endOf = ({ queueName }: HistoryRecorder): DrainReport["stopped"] =>
    slow.length === 0 || slow.some(([name]) => name === queueName) ? stopped : "empty";
  const due = busy.filter((one) => one.isBehind || (one.notedEnd !== endOf(one) && one.notedEnd !== "empty"));
  // One queue with the right reason is enough, because readers prefer every other reason to "empty".
  const ended = busy.filter((one) => endOf(one) === stopped);
  if (!ended.some((one) => due.includes(one) || one.notedEnd === stopped)) due.unshift(...ended.slice(0, 1));
  const affordable = due.filter((_, index) => !budget.isRemote || budget.requests.has(index + 1));
  return budget.time.leftMs > 0 ? affordable.map((one) => one.flush(endOf(one))) : [];
}

function notes(
  { broker, platform, queues, history, memos, budget: { requests } }: RecordDeps,
  end: Omit<DrainNote, "at">,
  stored: string | undefined,
  counted: readonly QueueEvents[] = [],
): Promise<void>[] {
  const at = Math.round(platform.wallNow());
  const recent = withDrain(recentRows(fromNote(stored)?.recent, at), counted, at);
  const drain = { at, ...end, ...(recent.length > 0 && { recent }) };
  const names = queues.map(({ handler }) => handler.queue.name);
  // Over an open socket, the note costs no request. Only a drain that has claimed jobs knows if that is so.
  const isAffordable = requests.has(1) || (Boolean(end.report?.jobs) && !requests.paysForCalls);
  if (!history || names[0] === undefined || !isAffordable || !isNews(drain, stored)) return [];
  const writing = broker.noteDrain?.(names[0], toNote(drain, names, stored, memos), WRITE_WAIT_MS);
  // Drains work without the note, so a refusal must not fail this one.
  return writing === undefined ? [] : [writing.catch(() => {})];
}

async function awaitWrites(
  { platform, budget }: RecordDeps,
  writes: readonly Promise<void>[],
): Promise<void> {
  const withinMs = Math.min(WRITE_WAIT_MS, budget.time.leftMs);
  if (withinMs > 0) await settledWithin(platform, withinMs, Promise.all(writes));
}
