/**
 * Splits long work into steps, of which each is one script.
 *
 * Upstash stops a script after about 250 ms, so a step should take about 25 ms in gopher-lua. A Worker on
 * Cloudflare's free plan has only 50 requests, so one request carries many steps.
 * `tests/brokers/redis/work.test.ts` counts the work of each script.
 *
 * @module
 */

/** One step moves or deletes at most this many jobs. */
export const MAX_STEP_JOBS = 100;
/** One command of a step reads about this many bytes at most. Upstash refuses replies of over 10 MB. */
export const MAX_STEP_BYTES = 4_000_000;
/** The most steps in one request, which has to end within its timeout. */
export const MAX_STEPS = 50;

/** Runs a script on a queue. */
export interface ScriptCaller {
  (script: string, args: string[]): Promise<unknown[]>;
  /**
   * Runs it once for each list of arguments, over HTTP in one request. Later steps may run after a failed
   * one.
   */
  all(script: string, steps: readonly string[][]): Promise<unknown[][]>;
}

/** Returns the arguments of the next request's steps: enough for the jobs that are left, and at least one. */
export function stepsFor(
  left: number,
  jobsPerStep: number,
  argsOf: (jobsBefore: number) => string[],
  maxSteps: number = MAX_STEPS,
): string[][] {
  const needed = jobsPerStep > 0 ? Math.ceil(left / jobsPerStep) : 1;
  return Array.from({ length: Math.max(1, Math.min(needed, maxSteps)) }, (_, at) => argsOf(at * jobsPerStep));
}
