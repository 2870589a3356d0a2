/**
 * Sends the requests that find, cancel, run or signal a job by its id.
 *
 * @module
 */
import type { JobState } from "../../../src/broker.ts";
import { type ScriptCaller, stepsFor } from "../connection/steps.ts";
import { BUILD_INDEX, SEARCH } from "../scripts/mod.ts";

/** The most steps in one request that builds an index. */
const MAX_INDEX_STEPS = 20;

/** The place in a reply of `SEARCH` that asks for an index. */
const NEEDS_INDEX = -1;

/** Returns the last reply of `SEARCH`. */
export async function searchById(
  run: ScriptCaller,
  verb: string,
  id: string,
  states: readonly JobState[],
  more: readonly string[] = [],
): Promise<unknown[]> {
  for (let [place, skipped, mayScan] = [1, 0, false]; ; ) {
    const args = [verb, id, states.join(" "), String(place), String(skipped), mayScan ? "1" : ""];
    const reply = await run(SEARCH, [...args, ...more]);
    const [, next, skip] = reply;
    if (next === NEEDS_INDEX && !mayScan) {
      // The search also works without an index, and reports an error that lasts.
      await buildIndex(run).catch(() => {});
      [place, skipped, mayScan] = [1, 0, true];
    } else if (typeof next === "number" && next > 0) {
      [place, skipped] = [next, Number(skip)];
    } else {
      return reply;
    }
  }
}

/** Indexes jobs until none is left, or until producers add them faster. */
async function buildIndex(run: ScriptCaller): Promise<void> {
  let [jobsPerStep, left] = [0, Infinity];
  for (let before = left; ; before = left) {
    const steps = stepsFor(left, jobsPerStep, () => [], MAX_INDEX_STEPS);
    [, left, jobsPerStep] = (await run.all(BUILD_INDEX, steps)).at(-1) as [string, number, number];
    if (!(left > 0 && left < before)) return;
  }
}
