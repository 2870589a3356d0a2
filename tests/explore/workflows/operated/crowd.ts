/**
 * Plays many stories at once, on the real clock.
 *
 * @module
 */
import type { Broker } from "../../../../src/mod.ts";
import type { Platform } from "../../../../src/platform.ts";
import { Books } from "./books.ts";
import { play } from "./operator.ts";
import type { Played } from "./report.ts";
import { type Setup, sharedOptions } from "./setup.ts";
import { stageOn } from "./stage.ts";
import type { Story } from "./story.ts";

/** Each one polls. Hundreds would make their own requests time out on two cores. */
const OPERATORS = 40;

export class Crowd {
  readonly #library = new Map<number, Books>();
  readonly setup: Setup;

  constructor(stories: readonly Story[]) {
    this.setup = { library: this.#library, stories, hangMs: 1_000, shared: sharedOptions(6_000, 1_500) };
  }

  async play(stories: readonly Story[], broker: Broker, platform: Platform): Promise<Played[]> {
    const stage = stageOn(broker, platform, 120_000);
    const played: Played[] = [];
    const left = stories.values();
    const operators = Array.from({ length: OPERATORS }, async () => {
      for (const story of left) {
        const books = new Books(story.seed, Date.now);
        this.#library.set(story.seed, books);
        played.push(await play(story, books, stage));
      }
    });
    await Promise.all(operators);
    return played;
  }
}
