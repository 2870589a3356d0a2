/**
 * Shows the progress of long work on a terminal.
 *
 * @module
 */
import type { Platform } from "../../../src/platform.ts";
import type { QueueCounts } from "../../../src/producer/queue_control.ts";
import type { ManagedQueue } from "../store/managed_queue.ts";
import type { Io } from "./io.ts";

/** The length of a bar in characters. */
const LENGTH = 24;
/** The shortest time between two changes, in milliseconds. */
const EVERY_MS = 100;
/** How often a queue's jobs are counted, in milliseconds. */
const COUNT_EVERY_MS = 500;

/** Returns a bar for a share of the work, from 0 to 1: `━━━━━━━━━━━━────────────`. */
export function bar(share: number): string {
  const full = Math.round(Math.min(1, share) * LENGTH);
  return "━".repeat(full) + "─".repeat(LENGTH - full);
}

/** Returns a bar with its numbers: `━━━━━━━━━━━━──────────── 20 of 40 jobs`. */
export function progressBar(done: number, total: number, noun = "jobs"): string {
  const numbers = `${done.toLocaleString("en")} of ${total.toLocaleString("en")}`;
  return `${bar(done / Math.max(1, total))} ${numbers} ${noun}`;
}

/** Returns a function that shows progress, but skips texts that come too soon after another. */
export function steadyProgress(io: Io, platform: Pick<Platform, "now">): (text: () => string) => void {
  let shownAt = Number.NEGATIVE_INFINITY;
  return (text) => {
    const now = platform.now();
    if (!io.showsProgress || now - shownAt < EVERY_MS) return;
    shownAt = now;
    io.progress(text());
  };
}

interface CountedWork {
  readonly io: Io;
  readonly platform: Pick<Platform, "setTimer">;
  readonly queue: Pick<ManagedQueue, "counts">;
  /** Returns how many jobs the work has left. */
  readonly left: (counts: QueueCounts) => number;
  /** The most jobs that the work changes. */
  readonly limit?: number;
}

/**
 * Waits for long work on a queue. On a terminal, it counts the queue's jobs meanwhile to show the progress.
 */
export async function showingProgress<T>(
  work: () => Promise<T>,
  { io, platform, queue, left, limit = Number.POSITIVE_INFINITY }: CountedWork,
): Promise<T> {
  // If the jobs cannot be counted, the work goes on without a bar.
  const before = io.showsProgress ? await queue.counts().then(left, () => undefined) : undefined;
  if (before === undefined) return await work();
  let isOver = false;
  let cancel = () => {};
  const count = async () => {
    const done = before - left(await queue.counts());
    if (isOver) return;
    io.progress(progressBar(done, Math.min(before, limit)));
    wait();
  };
  const wait = () => {
    cancel = platform.setTimer(COUNT_EVERY_MS, () => void count().catch(() => {}));
  };
  wait();
  try {
    return await work();
  } finally {
    isOver = true;
    cancel();
  }
}
