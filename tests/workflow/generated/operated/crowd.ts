/**
 * Plays many stories at once, on the real clock.
 *
 * @module
 */
import type { Producer } from "../../../../src/mod.ts";
import type { Setup } from "./app.ts";
import { Books } from "./books.ts";
import { play } from "./operator.ts";
import type { Played } from "./report.ts";
import { QUEUES, type Story } from "./story.ts";

export const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

export class Crowd {
  readonly #library = new Map<number, Books>();
  readonly setup: Setup = {
    library: this.#library,
    queues: Object.keys(QUEUES) as Story["queue"][],
    hangMs: 1_000,
    leaseMs: 6_000,
    requestTimeoutMs: 1_500,
  };

  play(stories: readonly Story[], jobs: Producer): Promise<Played[]> {
    return Promise.all(
      stories.map((story) => {
        const books = new Books(story.seed, Date.now);
        this.#library.set(story.seed, books);
        return play(story, books, { jobs, sleep, patienceMs: 120_000 });
      }),
    );
  }
}
