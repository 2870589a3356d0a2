/**
 * Decides about a run that a drain's budget cut short. Such a run usually costs no attempt. It costs one if
 * the job had a whole budget and finished no step, because the job would otherwise repeat for ever.
 *
 * @module
 */

import { OutOfBudgetError, type Resource } from "../job/running/job_budget.ts";
import type { Outcome } from "../job/running/outcome.ts";
import type { Run } from "../loop/records.ts";
import type { ActiveJob } from "./active_job.ts";
import { seenAbort } from "./interruptions.ts";

/** How the budget ended a run. */
export interface Cutoff {
  readonly resource: Resource;
  /** The job's failure, if it had a whole budget. */
  readonly doesNotFit: string | undefined;
}

/** Returns what ran out, if that kept a handler from finishing. */
export function lackedResource(run: Run, ended: Outcome): Resource | undefined {
  for (const job of run.jobs) {
    if (job.refusal === undefined) continue;
    if (ended.kind !== "returned" || !job.aborting.hasContinuation) return job.refusal.resource;
  }
  if (ended.kind === "returned" && !run.jobs.some(hasFailed) && !seenAbort(run)) return undefined;
  for (const { abortReason } of run.jobs)
    if (abortReason instanceof OutOfBudgetError) return abortReason.resource;
  return undefined;
}

/** Returns the outcome that counts for a job of a run that was cut short. */
export function outcomeAfterCutoff(
  run: Run,
  index: number,
  outcome: Outcome,
  { resource, doesNotFit }: Cutoff,
  canRetryFree: boolean,
): Outcome {
  if (run.faults[index] !== undefined || !resultsFromCutoff(run, outcome, resource)) return outcome;
  if (doesNotFit === undefined)
    return outcome.kind === "ignored" ? { ...outcome, isFree: canRetryFree } : { kind: "interrupted" };
  // A workflow reports this itself, as a failed step or a blocked run.
  const reported = run.jobs[index]?.engine && ({ isReported: true } as const);
  if (outcome.kind !== "ignored") return { kind: "threw", error: new Error(doesNotFit), ...reported };
  const reason = `${doesNotFit}. Its handler also ignored its aborted signal`;
  return { ...outcome, isFree: false, reason, ...reported };
}

function resultsFromCutoff(run: Run, outcome: Outcome, resource: Resource): boolean {
  switch (outcome.kind) {
    case "returned":
      // A batch handler that marked some jobs as failed has done the others. Otherwise it missed the refusal.
      return !run.jobs.some(hasFailed);
    case "retry":
      return outcome.isFree !== true;
    case "ignored":
      return outcome.timeout === undefined;
    case "interrupted":
      return true;
    default:
      // Handlers and SDKs turn a refusal into errors of their own, also into permanent ones.
      return resource === "requests" || run.jobs.some(({ refusal }) => refusal !== undefined);
  }
}

function hasFailed({ decision }: ActiveJob): boolean {
  return decision !== undefined;
}
