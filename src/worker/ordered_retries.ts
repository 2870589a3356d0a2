/**
 * Makes a retry under strict order wait for its key's rate. Such a job keeps its key's turn, and a broker may
 * check the rate only when it gives a turn.
 *
 * With one job in 3 s, a job that fails after 1 s waits at least 2 s. The worker knows only the declared rate.
 *
 * @module
 */
import type { Verdict } from "../broker.ts";
import type { JobContext } from "../job/running/job_context.ts";
import type { Outcome } from "../job/running/outcome.ts";
import { waitsForDeploy } from "../job/running/until_deploy.ts";
import type { JobView } from "../loop/views.ts";

/** Returns the least delay of a job's retry in milliseconds, if the job has started `ranMs` ago. */
export function leastRetryMs({ options }: JobContext, { delivery }: JobView, ranMs: number): number {
  const { ordered, rate } = options.settings.rules?.perKey ?? {};
  if (!ordered || rate === undefined || delivery.key === undefined) return 0;
  return Math.max(0, Math.ceil(rate.perMs / rate.jobs - ranMs));
}

/** Returns the verdict with at least this delay, if it leads to another attempt of the job or of a step. */
export function withLeastDelay(verdict: Verdict, outcome: Outcome, leastMs: number): Verdict {
  if (verdict.kind !== "retry" || verdict.delayMs >= leastMs) return verdict;
  if (outcome.kind === "waiting") return outcome.awaitsRetry ? { ...verdict, delayMs: leastMs } : verdict;
  // A failed run waits if a message begins the next one.
  const isWait = verdict.wait !== undefined || waitsForDeploy(verdict);
  return endsAttempt(outcome) && !isWait ? { ...verdict, delayMs: leastMs } : verdict;
}

/** False if the worker has stopped the handler, or could not call it. */
function endsAttempt(outcome: Outcome): boolean {
  if (outcome.kind === "retry") return !outcome.needsDeploy;
  return outcome.kind === "threw" || (outcome.kind === "ignored" && outcome.timeout !== undefined);
}
