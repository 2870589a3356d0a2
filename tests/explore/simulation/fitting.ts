/**
 * Decides from a plan alone whether a job fits into one drain of its cron.
 *
 * @module
 */
import type { Behaviour, Plan, QueuePlan } from "./plan.ts";

/** The longest request of a handler on a simulated machine, in milliseconds. */
const FETCH_MS = 40;
/** The share of a drain's time that a job can count on. The rest is for opening and for the last verdicts. */
const TIME_SHARE = 0.8;
/** The requests to open a queue and to look for its work, and those to claim and settle one job. */
const REQUESTS = { perQueue: 4, perJob: 6 } as const;

/** True if a job's handler succeeds when it has a whole drain for itself. */
export function fitsOneDrain(plan: Plan, queue: QueuePlan, does: Behaviour): boolean {
  const { cron, latencyMs, isSocket } = plan;
  if (cron === undefined || queue.batchSize > 1) return false;
  if (does.kind !== "instant" && does.kind !== "works" && does.kind !== "fetches") return false;
  const fetches = does.kind === "fetches" ? does.requests : 0;
  const handlerMs = (does.kind === "instant" ? 0 : does.ms) + fetches * FETCH_MS;
  if (handlerMs >= (queue.timeoutMs ?? Number.POSITIVE_INFINITY) * TIME_SHARE) return false;
  const ms = handlerMs + (queue.cleanUpMs ?? 0);
  const renewals = Math.ceil((3 * ms) / queue.leaseMs);
  const toBroker = REQUESTS.perQueue * cron.queues.length + REQUESTS.perJob + (isSocket ? 0 : renewals);
  return (
    ms + 20 * latencyMs[1] <= cron.maxMs * TIME_SHARE &&
    fetches + toBroker <= (cron.maxRequests ?? Number.POSITIVE_INFINITY)
  );
}
