/**
 * Seeded random numbers. Each part of a world has its own, from the world's seed and the part's name. So
 * removing one part does not change the others, and a failing world can be shrunk.
 *
 * @module
 */
import { seededRandom } from "../../../runtimes/simulated.ts";

/** Returns a 32-bit hash of a text (FNV-1a) with a seed. */
function hash(seed: number, text: string): number {
  let value = (2_166_136_261 ^ seed) >>> 0;
  for (let index = 0; index < text.length; index += 1) {
    value = Math.imul(value ^ text.charCodeAt(index), 16_777_619) >>> 0;
  }
  return value;
}

export class Dice {
  readonly next: () => number;

  /** @param name the part of the world that uses them. */
  constructor(seed: number, name: string) {
    this.next = seededRandom(hash(seed, name));
  }

  /** Returns a whole number from `least` to `most`, both included. */
  whole(least: number, most: number): number {
    return least + Math.floor(this.next() * (most - least + 1));
  }

  /** Returns true with this probability. */
  chance(share: number): boolean {
    return this.next() < share;
  }

  pick<T>(from: readonly T[]): T {
    return from[Math.floor(this.next() * from.length)] as T;
  }

  /** Returns one of the choices, weighted. */
  weighted<T>(choices: readonly (readonly [weight: number, choice: T])[]): T {
    let at = this.next() * choices.reduce((sum, [weight]) => sum + weight, 0);
    for (const [weight, choice] of choices) {
      at -= weight;
      if (at < 0) return choice;
    }
    return (choices[choices.length - 1] as readonly [number, T])[1];
  }
}
