/**
 * Brings the text that a job has not saved yet to its readers, on brokers that can publish.
 *
 * Each published text includes everything since the last confirmed save, so a lost one does no harm.
 *
 * A draft is a random id for one version of a stream. While the id stays the same, the stream only grows. A
 * job gets a new id in each delivery, and whenever it removes text. Readers ignore published text whose id
 * differs from the one that is saved with the job.
 *
 * @module
 */
import { MAX_PUBLISHED_LENGTH } from "../../broker.ts";
import type { CancelTimer, Platform } from "../../platform.ts";
import { LIVE_MS, PUBLISH_BURST, PUBLISH_MS, SAVE_PUBLISHED_MS } from "./pace.ts";

export type UnsavedText = readonly [draft: string, at: number, text: string];

/** A new draft is saved within this many milliseconds. A run's next step usually takes it along. */
const NEW_DRAFT_MS = 20;

export interface LiveTextDeps {
  readonly platform: Platform;
  /** The job's stream from the first position that the broker has not confirmed. Undefined if it has all. */
  unsaved(): UnsavedText | undefined;
  publish(text: string): Promise<boolean>;
  save(withinMs: number): void;
  /** The shortest time between two requests that a drain can afford, in milliseconds. */
  affordedMs(): number;
}

export class LiveText {
  readonly #deps: LiveTextDeps;
  #publishAt = -Infinity;
  #cancelTimer: CancelTimer | undefined;
  #cancelQuiet: CancelTimer | undefined;
  /** How many texts in a row nobody has listened to. */
  #unheard = 0;

  constructor(deps: LiveTextDeps) {
    this.#deps = deps;
  }

  /** Call after each write. */
  changed(hasUnsavedDraft: boolean): void {
    const { platform, save, affordedMs } = this.#deps;
    save(hasUnsavedDraft ? NEW_DRAFT_MS : SAVE_PUBLISHED_MS.latest);
    this.#cancelQuiet?.();
    const paceMs = Math.max(PUBLISH_MS, affordedMs());
    if (this.#cancelTimer !== undefined || paceMs === Infinity) return;
    const now = platform.now();
    this.#publishAt = Math.max(this.#publishAt + paceMs, now - PUBLISH_BURST * PUBLISH_MS);
    this.#cancelTimer = platform.setTimer(Math.max(0, this.#publishAt - now), () => void this.#publish());
  }

  end(): void {
    this.#cancelTimer?.();
    this.#cancelQuiet?.();
  }

  async #publish(): Promise<void> {
    const { platform, unsaved, publish, save, affordedMs } = this.#deps;
    this.#cancelTimer = undefined;
    const text = JSON.stringify(unsaved());
    if (text === undefined || affordedMs() === Infinity) return;
    if (text.length > MAX_PUBLISHED_LENGTH) return save(0);
    // A reader that connects later gets this text only with the next one, or with a save.
    this.#cancelQuiet = platform.setTimer(SAVE_PUBLISHED_MS.quiet, () => unsaved() && save(0));
    if (await publish(text).catch(() => false)) this.#unheard = 0;
    // A reader may be connecting just now, or may be unable to listen.
    else save(Math.min(LIVE_MS * 2 ** this.#unheard++, SAVE_PUBLISHED_MS.unheard));
  }
}
