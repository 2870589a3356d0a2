/**
 * Decides about a call that a drain's budget cut short. Such a call usually costs no attempt. It costs one if
 * the job had a whole budget and finished no step, because the job would otherwise repeat for ever.
 *
 * @module
 */

import { OutOfBudgetError } from "../errors.ts";
import type { Outcome } from "../job/running/outcome.ts";
import type { Resource } from "../loop/budget/planning.ts";
import type { ActiveCall } from "./active_call.ts";
import type { ActiveJob } from "./active_job.ts";
import { seenAbort } from "./interruptions.ts";

/** How the budget ended a call. */
export interface Cutoff {
  readonly resource: Resource;
  /** The job's failure, if it had a whole budget. */
  readonly doesNotFit: string | undefined;
}

/** Returns what ran out, if that kept a handler from finishing. */
export function lackedResource(call: ActiveCall, ended: Outcome): Resource | undefined {
  for (const job of call.jobs) {
    if (job.refusal === undefined) continue;
    if (ended.kind !== "returned" || !job.aborting.hasContinuation) return job.refusal.resource;
  }
  if (ended.kind === "returned" && !call.jobs.some(hasFailed) && !seenAbort(call)) return undefined;
  for (const { abortReason } of call.jobs)
    if (abortReason instanceof OutOfBudgetError) return abortReason.resource;
  return undefined;
}

/** Returns the outcome that counts for a job of a call that was cut short. */
export function outcomeAfterCutoff(
  call: ActiveCall,
  index: number,
  outcome: Outcome,
  { resource, doesNotFit }: Cutoff,
  canSave: boolean,
): Outcome {
  if (call.faults[index] !== undefined || !resultsFromCutoff(call, outcome, resource)) return outcome;
  if (doesNotFit === undefined)
    return outcome.kind === "ignored" ? { ...outcome, isFree: canSave } : { kind: "interrupted" };
  const job = call.jobs[index] as ActiveJob;
  // A workflow reports this itself, as a failed step or a blocked run. It also counts for its steps.
  const reported = job.execution && ({ isReported: true } as const);
  // A broker that saves nothing has only the count of attempts.
  const counted = !job.isRun && { wholeBudgets: canSave ? job.work.addWholeBudget() : job.attempt };
  if (outcome.kind !== "ignored")
    return { kind: "threw", error: new Error(doesNotFit), ...reported, ...counted };
  const reason = `${doesNotFit}. Its handler also ignored its aborted signal`;
  return { ...outcome, isFree: false, reason, ...reported, ...counted };
}

function resultsFromCutoff(call: ActiveCall, outcome: Outcome, resource: Resource): boolean {
  switch (outcome.kind) {
    case "returned":
      // A batch handler that marked some jobs as failed has done the others.
      // If it marked none, it has probably swallowed the refusal.
      return !call.jobs.some(hasFailed);
    case "retry":
      return outcome.isFree !== true;
    case "ignored":
      return outcome.timeout === undefined;
    case "interrupted":
      return true;
    default:
      // Handlers and SDKs turn a refusal into errors of their own, also into permanent ones.
      return resource === "requests" || call.jobs.some(({ refusal }) => refusal !== undefined);
  }
}

function hasFailed({ decision }: ActiveJob): boolean {
  return decision !== undefined;
}
