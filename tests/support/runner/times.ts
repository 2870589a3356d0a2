/**
 * Orders and divides steps by how long they took in an earlier run. Outdated times only make a run slower.
 *
 * @module
 */
import { writeFileSync } from "node:fs";
import type { Result, Step } from "./step.ts";
import recorded from "./times.json" with { type: "json" };

/** The seconds of each slow step, and the cores that it kept busy. */
const TIMES: Readonly<Record<string, readonly number[]>> = recorded;
const SLOW_SECONDS = 4;
/** Even a file that only waits has processes, which must get their turn in time. */
const LEAST_LOAD = 1 / 2;
/** The load that a machine with two cores gets. */
const SOLO_LOAD = 3;

function secondsOf({ name }: Step): number {
  return TIMES[name]?.[0] ?? 1;
}

/** Returns 1 for a step that computes, and less for one that mostly waits. */
export function loadOf({ name }: Step): number {
  return Math.min(1, Math.max(LEAST_LOAD, TIMES[name]?.[1] ?? 1));
}

export function longestFirst(steps: readonly Step[]): Step[] {
  return steps.toSorted((a, b) => secondsOf(b) - secondsOf(a));
}

/** Returns the steps of a shard such as `2/3`. Each step goes to the shard that has the least work so far. */
export function shardOf(steps: readonly Step[], shard: string): Step[] {
  const [, number = 0, count = 0] = /^(\d+)\/(\d+)$/.exec(shard)?.map(Number) ?? [];
  if (number < 1 || number > count)
    throw new Error(`Invalid --shard "${shard}": expected I/N with I from 1 to N, such as 2/3`);
  const workOf = (step: Step) => secondsOf(step) * (step.needs.includes("solo") ? SOLO_LOAD : loadOf(step));
  const shards = Array.from({ length: Math.min(count, steps.length) }, () => ({
    work: 0,
    steps: new Set<Step>(),
  }));
  for (const step of steps.toSorted((a, b) => workOf(b) - workOf(a))) {
    const least = shards.reduce((a, b) => (b.work < a.work ? b : a));
    least.work += workOf(step);
    least.steps.add(step);
  }
  return steps.filter((step) => shards[number - 1]?.steps.has(step));
}

/** Replaces the times of the steps that ran. */
export function recordTimes(results: readonly Result[]): void {
  const times = new Map(Object.entries(TIMES));
  for (const { name, seconds, cpuSeconds } of results) {
    if (seconds < SLOW_SECONDS) times.delete(name);
    else times.set(name, [Math.round(seconds), Number((cpuSeconds / seconds).toFixed(1))]);
  }
  const lines = [...times].map(([name, time]) => `  "${name}": [${time.join(", ")}]`).sort();
  writeFileSync(`${import.meta.dir}/times.json`, `{\n${lines.join(",\n")}\n}\n`);
}
