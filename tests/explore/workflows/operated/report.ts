/**
 * Chooses the seeds, and sums up their books. `STORY=17` plays only that seed, and prints all that happened.
 * `STORIES=100` plays that many, and `STORIES=101-200` the next ones.
 *
 * @module
 */
import { expect } from "bun:test";
import { Tally } from "../scenarios.ts";
import type { Story } from "./story.ts";

export interface Played {
  readonly story: Story;
  readonly diary: readonly string[];
  readonly violations: readonly string[];
  readonly covered: readonly string[];
}

const { STORY, STORIES } = process.env;

export function seedsUpTo(usual: number, more: readonly number[] = []): number[] {
  if (STORY) return [Number(STORY)];
  const [last = usual, first = 1] = STORIES?.split("-").map(Number).reverse() ?? [];
  return [...new Set([...Array.from({ length: last - first + 1 }, (_, index) => first + index), ...more])];
}

export function print({ story: { body, ...rest }, diary, violations }: Played): void {
  console.log([...[rest, ...body].map((one) => JSON.stringify(one)), ...diary, ...violations].join("\n"));
}

export function expectNoViolation(played: readonly Played[], covered: readonly string[]): void {
  if (STORY) played.forEach(print);
  const tally = new Tally();
  for (const one of played) tally.count(...one.covered);
  console.log(`${played.length} stories: ${JSON.stringify(tally.counts)}`);
  const kinds = new Map<string, string[]>();
  // A story counts once for each sentence that it breaks.
  for (const { violations } of played)
    for (const [sentence = "", detail = ""] of new Map(
      violations.map((one) => one.split(" | ") as [string, string]),
    ))
      kinds.set(sentence, [...(kinds.get(sentence) ?? []), detail]);
  expect(
    [...kinds].map(([sentence, all]) => `${sentence} (${all.length}): ${all.slice(0, 4).join("; ")}`).sort(),
  ).toEqual([]);
  if (!STORY) expect(Object.keys(tally.counts)).toEqual(expect.arrayContaining([...covered]));
}
