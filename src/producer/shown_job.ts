/**
 * Turns one job into JSON, for the API and for commands.
 *
 * @module
 */
import type { PeekedJob } from "../broker.ts";
import { shownValue } from "../define/values.ts";
import type { ControlTarget } from "../job/control_target.ts";
import { readSaved } from "../job/saved.ts";
import { detailsOf, type JobDetails, wholeDetailsOf } from "./single_jobs.ts";

/** The values of a run's calls may have this many characters of JSON together. So may its messages. */
const MAX_VALUES_LENGTH = 100_000;

/**
 * Returns a job with values that JSON can hold.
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
  const calls = run?.calls && withShownValues(run.calls);
  const steps = calls?.filter(({ kind, state }) => kind === "step" && state === "done");
  return {
    ...job,
    ...(result !== undefined && { result: asJson(result) }),
    ...(signals && { signals: asJson(signals) as typeof signals }),
    ...(run && { run: { ...run, calls, inbox: run.inbox && withShownValues(run.inbox) } }),
    ...(steps && { steps: Object.fromEntries(steps.map(({ name, value = null }) => [name, value])) }),
  };
}

/** A value that no longer fits is replaced by its size. */
function withShownValues<T extends { readonly value?: unknown }>(items: readonly T[]): T[] {
  let left = MAX_VALUES_LENGTH;
  return items.map((item) => {
    if (item.value === undefined) return item;
    const value = asJson(item.value);
    const { length } = JSON.stringify(value);
    if (length > left) return { ...item, value: `[${length} characters]` };
    left -= length;
    return { ...item, value };
  });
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
    run: run && { ...run, calls, log: undefined, inbox: run.inbox?.map((one) => ({ ...one, value: null })) },
  };
}

function onlyNames(values: object): Record<string, null> {
  return Object.fromEntries(Object.keys(values).map((name) => [name, null]));
}
