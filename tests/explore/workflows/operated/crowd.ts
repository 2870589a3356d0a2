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

/** Each one polls. Hundreds would make their own requests time out on two cores. */
const OPERATORS = 40;

export class Crowd {
  readonly #library = new Map<number, Books>();
  readonly setup: Setup = {
    library: this.#library,
    queues: Object.keys(QUEUES) as Story["queue"][],
    hangMs: 1_000,
    leaseMs: 6_000,
    requestTimeoutMs: 1_500,
  };

  async play(stories: readonly Story[], jobs: Producer): Promise<Played[]> {
    const played: Played[] = [];
    const left = stories.values();
    const operators = Array.from({ length: OPERATORS }, async () => {
      for (const story of left) {
        const books = new Books(story.seed, Date.now);
        this.#library.set(story.seed, books);
        played.push(await play(story, books, { jobs, sleep, patienceMs: 120_000 }));
      }
    });
    await Promise.all(operators);
    return played;
  }
}
