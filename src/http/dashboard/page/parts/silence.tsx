/**
 * Says when the last job ran, and which schedules are overdue. These are facts and no alarms, because a
 * healthy cron is silent for a minute too.
 *
 * @module
 */
import type { JSX } from "preact";
import { useMemo } from "preact/hooks";
import type { SchedulePage } from "../../../monitoring/schedule_pages.ts";
import { get, queuePath, usePolled } from "../api.ts";
import { type Board, type BoardQueue, mayBeOverdue, OVERDUE_MS, SILENT_MS } from "../board.ts";
import { clock, count, duration, firstLine } from "../format.ts";
import { linkTo } from "../route.ts";

/** The pause between two reads of due schedules, in milliseconds. Each read covers one queue. */
const POLL_MS = 5_000;
/** The most schedules of a queue that are counted. */
const MAX_COUNTED = 100;

/** A queue's due schedules. */
interface Overdue {
  readonly queue: string;
  readonly count: number;
  readonly hasMore: boolean;
  /** The schedule that has been due longest, and for how long in milliseconds. */
  readonly name: string;
  readonly ms: number;
}

/** Returns the queues with overdue schedules. Sends no request while no record is overdue. */
export function useOverdue(queues: readonly BoardQueue[], now: number): readonly Overdue[] {
  const suspects = queues.filter(mayBeOverdue);
  // The queues take turns, in the order of this map.
  const pages = useMemo(() => new Map<string, SchedulePage | undefined>(), []);
  const read = useMemo(() => {
    for (const name of pages.keys()) if (!suspects.some(({ queue }) => queue === name)) pages.delete(name);
    return async (_: string, signal: AbortSignal) => {
      const name = suspects.find(({ queue }) => !pages.has(queue))?.queue ?? ([...pages.keys()][0] as string);
      const path = `${queuePath(name, "schedules")}?due=true&limit=${MAX_COUNTED}`;
      // A queue that cannot be read must not keep the turn.
      const page = await get<SchedulePage>(path, signal).catch(() => pages.get(name));
      if (signal.aborted) return;
      pages.delete(name);
      pages.set(name, page);
    };
  }, [suspects.map(({ queue }) => queue).join()]);
  usePolled(suspects.length > 0 ? "overdue" : undefined, POLL_MS, read);

  return suspects.flatMap(({ queue, recordOverdueMs = 0 }) => {
    const { schedules = [], hasMore = false } = pages.get(queue) ?? {};
    const [first] = schedules;
    const ms = Math.min(recordOverdueMs, now - (first?.nextAt ?? now));
    return first && ms >= OVERDUE_MS ? { queue, count: schedules.length, hasMore, name: first.name, ms } : [];
  });
}

/** Returns the time since the last job of any queue, in milliseconds. `Infinity` if none is known. */
function idleMsOf(queues: readonly BoardQueue[]): number {
  return Math.min(...queues.map(({ idleMs = Infinity }) => idleMs));
}

/** True if no job has run for a minute, although work has waited for that long. */
export function isStandstill(queues: readonly BoardQueue[], overdue: readonly Overdue[]): boolean {
  // Jobs may rightly wait for a pause or a limit.
  const waits = queues.map(({ sizes, activity, oldestMs = 0 }) =>
    sizes?.paused || sizes?.rules ? 0 : (activity?.overdueMs ?? oldestMs),
  );
  const idleMs = idleMsOf(queues);
  const waitMs = Math.max(...waits, ...overdue.map(({ ms }) => ms));
  return idleMs < Infinity && Math.min(idleMs, waitMs) >= SILENT_MS;
}

interface SilenceProps {
  readonly board: Board;
  /** The queues that the app declares. */
  readonly queues: readonly BoardQueue[];
  readonly overdue: readonly Overdue[];
  /** True if work waits, and the page names no cause. */
  readonly isUnexplained: boolean;
}

export function Silence({ board, queues, overdue, isUnexplained }: SilenceProps): JSX.Element {
  const idleMs = idleMsOf(queues);
  // A broker without a history only knows its last claim.
  const verb = board.notKeptBy === undefined ? "ran" : "started";
  const runner = board.lastDrain === undefined ? "a worker is running" : "drains still start";
  const hasWorker = queues.some(({ stats }) => stats !== null);
  return (
    <div class="silence">
      {idleMs < Infinity && (
        <p>
          The last job {verb} <strong>{idleMs < 1_000 ? "just now" : `${duration(idleMs)} ago`}</strong>.{" "}
          {isUnexplained && !hasWorker && `Work is waiting. If that is unexpected, check that ${runner}. `}
          <span class="intro">Updated at {clock(board.at)}.</span>
        </p>
      )}
      {overdue.map(({ queue, count: many, hasMore, name, ms }) => (
        <p key={queue}>
          <a href={linkTo(["queues", queue, "schedules"], { due: true })}>
            <strong>{queue}</strong>{" "}
            {many === 1 && !hasMore
              ? `the schedule ${firstLine(name)} is overdue by`
              : `${count(many)}${hasMore ? "+" : ""} schedules are overdue, by up to`}{" "}
            {duration(ms)}
          </a>
        </p>
      ))}
    </div>
  );
}
