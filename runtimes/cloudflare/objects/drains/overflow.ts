/**
 * Decides when an object that shares its queue with others asks them for help.
 *
 * A full object sends no claim, so it cannot tell whether more jobs wait. It asks with each poke and each event
 * of its loop, which also makes up for lost pokes.
 *
 * @module
 */
import type { QueueView } from "../../../../src/loop/views.ts";
import type { CancelTimer, Platform } from "../../../../src/platform.ts";
import type { EddyEvent } from "../../../../src/worker/events.ts";

export interface OverflowOptions {
  readonly askOthers: () => void;
  /** True for the object that gets the queue's pokes. */
  readonly isFirst: boolean;
}

/** One job fills an object with one slot. It is taken for part of a trickle for this many milliseconds. */
const LONE_JOB_MS = 1_000;

/** Lasts for one drain. */
export class Overflow {
  readonly #platform: Platform;
  readonly #options: OverflowOptions;
  readonly #poke: () => void;
  #queues: readonly QueueView[] = [];
  #starts = 0;
  #timer: { readonly at: number; readonly cancel: CancelTimer } | undefined;

  /** @param poke pokes this object. */
  constructor(platform: Platform, options: OverflowOptions, poke: () => void) {
    this.#platform = platform;
    this.#options = options;
    this.#poke = poke;
  }

  readonly watch = (opened: readonly QueueView[]): void => {
    this.#queues = opened;
  };

  get isFull(): boolean {
    return this.#queues.some(({ isFull }) => isFull);
  }

  askIfFull(): void {
    if (this.isFull) this.#options.askOthers();
  }

  hear({ type }: EddyEvent): void {
    if (type === "started") this.#starts += 1;
    // The loop reports a claim before it takes the jobs.
    void Promise.resolve().then(() => {
      if (this.#starts > 1 || !this.#options.isFirst) this.askIfFull();
      else if (this.isFull) this.pokeIn(LONE_JOB_MS);
    });
  }

  /** Only the earliest time counts. The claims after that poke learn the next one. */
  pokeIn(ms: number): void {
    const platform = this.#platform;
    const at = platform.now() + ms;
    if (at >= (this.#timer?.at ?? Infinity)) return;
    this.#timer?.cancel();
    const cancel = platform.setTimer(Math.min(ms, platform.limits.wallMs), () => {
      this.#timer = undefined;
      this.#poke();
    });
    this.#timer = { at, cancel };
  }

  close(): void {
    this.#queues = [];
    this.#timer?.cancel();
  }
}
