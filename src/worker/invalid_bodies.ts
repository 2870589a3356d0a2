/**
 * Decides about a job whose body this worker cannot use.
 *
 * @module
 */
import type { BodyFault } from "../define/body.ts";
import { CHECKED_HEADER } from "../define/checked.ts";
import type { Outcome } from "../job/running/outcome.ts";
import type { ActiveJob } from "./active_job.ts";

/** For how long after its enqueue a job waits for a worker with its producer's schema, in milliseconds. */
const DEPLOY_MS = 3_600_000;
const LEAST_DELAY_MS = 1_000;
const MAX_DELAY_MS = 60_000;

/** @param now Unix milliseconds. */
export function outcomeOfInvalid(job: ActiveJob, { code, reason }: BodyFault, now: number): Outcome {
  const ageMs = now - job.enqueuedAt;
  const passedProducer = code === "mismatch" && CHECKED_HEADER in job.delivery.headers;
  if (!passedProducer || ageMs >= DEPLOY_MS) return { kind: "dead", reason };
  const delayMs = Math.ceil(Math.min(MAX_DELAY_MS, Math.max(LEAST_DELAY_MS, ageMs / 2)));
  const waits = `${reason}. It fits its producer's schema, so the job waits for a newer worker`;
  return { kind: "retry", delayMs, reason: waits, isFree: true, isFailure: true };
}
