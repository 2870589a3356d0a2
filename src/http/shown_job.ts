/**
 * Turns one job into JSON, for the API and for commands.
 *
 * @module
 */
import type { PeekedJob } from "../broker.ts";
import { readSaved } from "../define/saved.ts";
import { shownValue } from "../define/values.ts";
import { detailsOf, type JobDetails, wholeDetailsOf } from "../enqueue/single_jobs.ts";
import type { ControlTarget } from "../workflow/target.ts";

/** The values of a run's calls may have this many characters of JSON together. */
const MOST_VALUES_LENGTH = 100_000;

/**
 * Returns a job with values that JSON can hold. A call's value that does not fit is replaced by its size.
 *
 * @param readsPages false to leave out the calls of a run whose journal has outgrown its job.
 */
export async function shownJob(
  { queue, isWorkflow }: ControlTarget,
  found: PeekedJob,
  readsPages: boolean,
): Promise<JobDetails> {
  const isBrief = !readsPages && readSaved(found.saved).pages;
  const job = isBrief ? detailsOf(queue.name, found) : await wholeDetailsOf(queue, found, isWorkflow);
  const { run, result, signals } = job;
  let left = MOST_VALUES_LENGTH;
  const calls = run?.calls?.map((call) => {
    if (call.value === undefined) return call;
    const value = asJson(call.value);
    const { length } = JSON.stringify(value);
    if (length > left) return { ...call, value: `[${length} characters]` };
    left -= length;
    return { ...call, value };
  });
  const steps = calls?.filter(({ kind, state }) => kind === "step" && state === "done");
  return {
    ...job,
    ...(result !== undefined && { result: asJson(result) }),
    ...(signals && { signals: asJson(signals) as typeof signals }),
    ...(run && { run: { ...run, calls } }),
    ...(steps && { steps: Object.fromEntries(steps.map(({ name, value = null }) => [name, value])) }),
  };
}

/** Returns a value that `JSON.stringify` can write. */
export function asJson(value: unknown = null): unknown {
  try {
    return shownValue(value);
  } catch {
    // JSON can be nested too deeply for a copy.
    return value;
  }
}

/** Returns a job without its result, what its handler saved, and the fields of errors. Names remain. */
export function withoutData({ result: _result, progress: _progress, notes: _notes, ...job }: JobDetails) {
  const { run, failure, signals } = job;
  const calls = run?.calls?.map(({ value: _, error, ...call }) => ({
    ...call,
    error: error && { name: error.name, message: error.message },
  }));
  return {
    ...job,
    steps: onlyNames(job.steps),
    signals: signals && onlyNames(signals),
    failure: failure && { ...failure, error: undefined },
    run: run && { ...run, calls, log: undefined },
  };
}

function onlyNames(values: object): Record<string, null> {
  return Object.fromEntries(Object.keys(values).map((name) => [name, null]));
}
