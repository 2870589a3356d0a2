/**
 * Replays a race that a step lost against something else, such as a timer. Its saved result would win at
 * once, so it is held back until the code has gone on as it did before.
 *
 * @module
 */
import type { StepRecord } from "../../../job/saved.ts";
import type { Platform } from "../../../platform.ts";

type Overtaken = NonNullable<StepRecord["overtaken"]>;

/** How much longer than before the code may take, in milliseconds. */
const MARGIN_MS = 1_000;

export class Races {
  readonly #platform: Pick<Platform, "now" | "setTimer">;
  /** The steps that run and were not overtaken yet, with the time of their call. */
  readonly #leading = new Map<string, number>();
  readonly #called = new Set<string>();
  /** Functions that release a saved result, with the step that each waits for. */
  readonly #held = new Map<() => void, string>();
  readonly overtaken = new Map<string, Overtaken>();

  constructor(platform: Pick<Platform, "now" | "setTimer">) {
    this.#platform = platform;
  }

  /** Call for each step. Returns the keys of the steps that it overtakes. */
  called(key: string, isInRound: boolean): string[] {
    this.#called.add(key);
    for (const [release, by] of this.#held) if (by === key) release();
    if (isInRound) return [];
    const behind = [...this.#leading];
    this.#leading.clear();
    for (const [one, at] of behind)
      this.overtaken.set(one, { by: key, ms: Math.ceil(this.#platform.now() - at) });
    return behind.map(([one]) => one);
  }

  started(key: string): void {
    this.#leading.set(key, this.#platform.now());
  }

  returned(key: string): void {
    this.#leading.delete(key);
  }

  async untilOvertaken({ by, ms }: Overtaken): Promise<void> {
    if (this.#called.has(by)) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    const cancel = this.#platform.setTimer(ms + MARGIN_MS, resolve);
    this.#held.set(resolve, by);
    await promise;
    this.#held.delete(resolve);
    cancel();
  }

  releaseAll(): void {
    for (const release of this.#held.keys()) release();
  }
}
