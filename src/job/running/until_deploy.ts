import type { Verdict } from "../../broker.ts";
import type { JobContext } from "./job_context.ts";

/** The least time after which the job is tried again, in milliseconds. */
const AGAIN_MS = 10_000;

type DeployWait = Verdict & { readonly waitsForDeploy: true };

/** Returns the verdict for a job that only a worker with other code can run. It costs no attempt. */
export function untilDeploy({ budget }: Pick<JobContext, "budget">, error?: string): DeployWait {
  const delayMs = Math.max(AGAIN_MS, budget?.waiting.unawaitedDelayMs ?? 0);
  return {
    kind: "retry",
    delayMs,
    isFree: true,
    waitsForDeploy: true,
    ...(error !== undefined && { error }),
  };
}

/** True for a verdict of {@linkcode untilDeploy}. */
export function waitsForDeploy(verdict: Verdict): boolean {
  return "waitsForDeploy" in verdict;
}
