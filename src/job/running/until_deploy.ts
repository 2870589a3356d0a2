import type { Verdict } from "../../broker.ts";
import type { JobContext } from "./job_context.ts";

/** The least time after which the job is tried again, in milliseconds. */
const AGAIN_MS = 10_000;

const verdicts = new WeakSet<Verdict>();

/** Returns the verdict for a job that only a worker with other code can run. It costs no attempt. */
export function untilDeploy({ budget }: Pick<JobContext, "budget">, error?: string): Verdict {
  const delayMs = Math.max(AGAIN_MS, budget?.waiting.unawaitedDelayMs ?? 0);
  const verdict: Verdict = { kind: "retry", delayMs, isFree: true, ...(error !== undefined && { error }) };
  verdicts.add(verdict);
  return verdict;
}

/** True if {@linkcode untilDeploy} has returned this verdict. */
export function waitsForDeploy(verdict: Verdict): boolean {
  return verdict.kind === "retry" && verdicts.has(verdict);
}
