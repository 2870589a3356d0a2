import { sized } from "./sized.ts";

/** Divides cases among `count` similar runs, and returns those of run `index`. A release gives all. */
export function shareOf<Case>(cases: readonly Case[], index: number, count: number): readonly Case[] {
  return sized(
    cases.filter((_, at) => at % count === index),
    cases,
  );
}
