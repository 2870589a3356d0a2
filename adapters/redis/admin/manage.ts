/**
 * Sends the steps that clear a queue or redrive its dead letters.
 *
 * @module
 */
import type { ClearedState } from "../../../src/broker.ts";
import { MAX_STEP_JOBS, type ScriptCaller, stepsFor } from "../connection/steps.ts";
import { hasMessages } from "../delivery/messages.ts";
import { CLEAR, REDRIVE } from "../scripts/mod.ts";

/** One step looks up the dead letters of at most this many ids. */
const MAX_IDS = 1000;
/** The most steps of a redrive in one request. */
const MAX_REDRIVE_STEPS = 16;

/** Returns how many jobs were removed, and the queues with messages. */
export async function clearJobs(
  run: ScriptCaller,
  states: readonly ClearedState[],
): Promise<[number, string[]]> {
  const receivers = new Set<string>();
  let [cleared, jobsPerStep, left, startedAt] = [0, 0, 1, ""];
  while (left > 0) {
    const steps = stepsFor(left, jobsPerStep, () => [startedAt, ...states]);
    for (const [, removed, remaining, queues, time] of await run.all(CLEAR, steps)) {
      jobsPerStep = Number(removed);
      cleared += jobsPerStep;
      left &&= Number(remaining);
      startedAt ||= String(time);
      if (hasMessages(queues)) for (const name of queues) receivers.add(name);
    }
  }
  return [cleared, [...receivers]];
}

/** Returns how many dead letters were redriven. */
export async function redriveJobs(
  run: ScriptCaller,
  limit: number,
  ids?: readonly string[],
): Promise<number> {
  if (ids === undefined) return await redriveSome(run, limit, []);
  let moved = 0;
  for (let first = 0; first < ids.length; first += MAX_IDS)
    moved += await redriveSome(run, limit - moved, ids.slice(first, first + MAX_IDS));
  return moved;
}

async function redriveSome(run: ScriptCaller, limit: number, ids: readonly string[]): Promise<number> {
  let moved = 0;
  for (let [left, maxSteps] = [Math.floor(limit), 1]; left > 0; maxSteps = MAX_REDRIVE_STEPS) {
    const argsOf = (before: number): string[] => [String(Math.min(MAX_STEP_JOBS, left - before)), ...ids];
    for (const [, count, remaining] of await run.all(
      REDRIVE,
      stepsFor(left, MAX_STEP_JOBS, argsOf, maxSteps),
    )) {
      moved += Number(count);
      // This never grows, so the call ends although its jobs fail again meanwhile.
      left = Math.min(left - Number(count), Number(remaining));
    }
  }
  return moved;
}
