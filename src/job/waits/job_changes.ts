/**
 * Ends the pause between two polls of a job when the broker reports a change.
 *
 * @module
 */
import type { JobListener, JobWatch, Watch } from "../../broker.ts";
import type { Platform } from "../../platform.ts";
import { ignoreRejection, settledWithin, sleep } from "../../util/async.ts";

/** The longest life of one watch, in milliseconds. Then the next one begins. */
const LONGEST_WATCH_MS = 600_000;
/** A watch of all changes begins again this long after it has broken, in milliseconds. */
const WATCH_AGAIN_MS = 5_000;

export interface JobChangesOptions {
  readonly platform: Platform;
  /** Resolves to undefined if the broker cannot watch jobs. */
  readonly watch: (listener: JobListener) => Promise<JobWatch | undefined>;
  readonly endsOnly: boolean;
  /** When the caller stops waiting, on the platform's clock. */
  readonly until: number;
  readonly signal: AbortSignal | undefined;
  /** Receives the job's published texts. Each ends a pause too. */
  readonly onPublish?: ((text: string) => void) | undefined;
}

/** Begins to watch with the first pause, so a job that has ended already needs no subscription. */
export class JobChanges {
  readonly #options: JobChangesOptions;
  #watch: Watch | undefined;
  #watchEndsAt = -Infinity;
  #hasChanged = false;
  #endPause: (() => void) | undefined;
  #isClosed = false;

  constructor(options: JobChangesOptions) {
    this.#options = options;
  }

  /** True if the broker reports changes, so that polling is only a safety net. */
  get areReported(): boolean {
    return this.#watch !== undefined && this.#watch.isPolling?.() !== true;
  }

  /** Begins to watch before the first poll, which saves the second one. Waits for this time at most. */
  async begin(ms: number): Promise<void> {
    await settledWithin(this.#options.platform, ms, this.#begin());
    this.#hasChanged = false;
  }

  /** Waits for this time at most. Returns true if the job may have changed since the last call returned. */
  async wait(ms: number): Promise<boolean> {
    const { platform, signal, endsOnly } = this.#options;
    if (!endsOnly && this.#watch?.isPolling?.())
      this.#watchEndsAt = Math.min(this.#watchEndsAt, platform.now() + WATCH_AGAIN_MS);
    if (platform.now() >= this.#watchEndsAt) void this.#begin();
    if (!this.#hasChanged) await sleep(platform, ms, signal, (end) => (this.#endPause = end));
    const hasChanged = this.#hasChanged;
    this.#hasChanged = false;
    return hasChanged;
  }

  close(): void {
    this.#isClosed = true;
    this.#use(undefined);
  }

  /** Never rejects: without a watch, the caller polls. */
  async #begin(): Promise<void> {
    const { platform, endsOnly, until, onPublish: take } = this.#options;
    const forMs = Math.ceil(Math.max(1, Math.min(LONGEST_WATCH_MS, until - platform.now())));
    this.#watchEndsAt = platform.now() + forMs;
    const onChange = (): void => {
      this.#hasChanged = true;
      this.#endPause?.();
    };
    const onPublish = (text: string): void => {
      take?.(text);
      this.#endPause?.();
    };
    const watch = await this.#options
      .watch({ endsOnly, forMs, onChange, ...(take && { onPublish }) })
      .catch(() => undefined);
    this.#use(watch);
    if (this.#isClosed) this.#use(undefined);
    // The job may have changed since the last poll.
    else if (watch !== undefined && !(endsOnly && watch.isBeforeEnd)) onChange();
  }

  #use(watch: Watch | undefined): void {
    ignoreRejection(this.#watch?.close());
    this.#watch = watch;
  }
}
