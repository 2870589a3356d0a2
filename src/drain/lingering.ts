/**
 * Keeps a drain alive for a moment after a job has begun to wait. A parallel branch of its handler may still
 * be busy outside of steps. It then has to wake the job, and could not once the invocation has ended.
 *
 * @module
 */
import type { Platform } from "../platform.ts";
import type { EddyEvent } from "../worker/events.ts";

export const LINGER_MS = 1_000;

export class Lingering {
  readonly #platform: Pick<Platform, "now">;
  readonly #ms: number;
  /** The jobs that have begun to wait, and have not started again. */
  readonly #jobs = new Set<string>();
  #lastAt = 0;

  constructor(platform: Pick<Platform, "now">, ms: number) {
    this.#platform = platform;
    this.#ms = ms;
  }

  readonly hear = (event: EddyEvent): void => {
    if (event.type === "started" && this.#jobs.size > 0) this.#jobs.delete(`${event.queue} ${event.jobId}`);
    if (event.type !== "finished" || !event.waiting) return;
    this.#jobs.add(`${event.queue} ${event.jobId}`);
    this.#lastAt = this.#platform.now();
  };

  /** Until when the drain should last. Undefined if it may end now. */
  get until(): number | undefined {
    const until = this.#lastAt + this.#ms;
    return this.#jobs.size > 0 && until > this.#platform.now() ? until : undefined;
  }
}
