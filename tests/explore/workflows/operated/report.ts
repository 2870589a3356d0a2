/**
 * Chooses the seeds, and sums up their books. `STORY=17` plays only that seed, and prints all that happened.
 * `STORIES=100` plays that many. `STORY_API=old` plays only what 0.4.0 accepts.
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

const { STORY, STORIES, STORY_API } = process.env;
export const IS_OLD_API: boolean = STORY_API === "old";

export function seedsUpTo(usual: number, more: readonly number[] = []): number[] {
  const length = Number(STORIES ?? usual);
  return STORY
    ? [Number(STORY)]
    : [...new Set([...Array.from({ length }, (_, index) => index + 1), ...more])];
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
  for (const violation of played.flatMap(({ violations }) => violations)) {
    const [sentence = "", detail = ""] = violation.split(" | ");
    kinds.set(sentence, [...(kinds.get(sentence) ?? []), detail]);
  }
  expect(
    [...kinds].map(([sentence, all]) => `${sentence} (${all.length}): ${all.slice(0, 4).join("; ")}`).sort(),
  ).toEqual([]);
  if (!STORY) expect(Object.keys(tally.counts)).toEqual(expect.arrayContaining([...covered]));
}
