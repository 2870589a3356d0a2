/**
 * The surroundings of the stories' handlers.
 *
 * @module
 */
import type { Books } from "./books.ts";
import type { Story } from "./story.ts";

export interface Process {
  readonly isDead: boolean;
  /** Takes this long, unless the process dies. Rejects if the signal is aborted. */
  io(ms: number, signal?: AbortSignal): Promise<void>;
}

export interface Setup {
  /** The books of each seed. */
  readonly library: ReadonlyMap<number, Books>;
  /** A worker has only the queues that these need. */
  readonly stories: readonly Story[];
  /** A step that hangs throws after this time. */
  readonly hangMs: number;
  /** The options of all queues. */
  readonly shared: ReturnType<typeof sharedOptions>;
}

export function sharedOptions(leaseMs: number, requestTimeoutMs: number) {
  return { lease: leaseMs, requestTimeoutMs, maxAttempts: 20, backoff: () => 20, concurrency: 40 };
}
