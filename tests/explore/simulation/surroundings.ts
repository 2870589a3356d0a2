/**
 * Tells the checks of one machine what the plan did to it, and what its budget still allows.
 *
 * @module
 */
import { fitsOneDrain } from "./fitting.ts";
import type { Machine } from "./machine.ts";
import { bodyOf } from "./model_views.ts";
import type { DrainPlan, WorkerPlan } from "./plan.ts";
import type { Surroundings } from "./timed_checks.ts";
import type { World } from "./world.ts";

/** The requests for the last verdicts of one queue, and for one release. */
const KEPT_REQUESTS = 3;

/**
 * @param owner the machine's name in faults.
 * @param sent returns the requests that the machine has sent to the broker.
 */
export function surroundingsOf(
  world: World,
  owner: string,
  machine: Machine,
  member: WorkerPlan | DrainPlan,
  sent: () => number,
): Surroundings {
  const { base, plan } = world;
  const faults = plan.faults.filter(({ whose }) => whose === "all" || whose === owner);
  const queues = plan.queues.filter((_, index) => member.queues.includes(index));
  const timeoutMs = Math.max(...queues.map((queue) => queue.requestTimeoutMs));
  const bornAt = base.now();
  return {
    isCalmCron: world.isCalmCron,
    roundTripMs: 2 * plan.latencyMs[1],
    at: (time, check) => base.setTimer(time - base.now(), check),
    hadFaults: (from, to) =>
      machine.hasEarlyTimers ||
      faults.some(
        ({ fromMs, toMs, ms, kind }) =>
          fromMs <= to && (kind === "refused" || toMs + 2 * ms + timeoutMs > from),
      ),
    hasSpareRequest() {
      if (!("maxMs" in member) || member.maxRequests === undefined) return true;
      const leftMs = bornAt + member.maxMs - base.now();
      let needed = 0;
      for (const { leaseMs } of queues) needed += KEPT_REQUESTS + Math.ceil((3 * leftMs) / leaseMs);
      return member.maxRequests - sent() - machine.fetches > (plan.isSocket ? 0 : needed) + KEPT_REQUESTS;
    },
    maxRetryMs({ backoffMs, rules }, job) {
      const { does } = world.planOf(bodyOf(job));
      const { ordered, rate } = rules?.perKey ?? {};
      const intervalMs = ordered && rate && job.key !== undefined ? rate.perMs / rate.jobs : 0;
      return Math.max(intervalMs, 4 * backoffMs, does.kind === "retries" ? (does.delayMs ?? 0) : 0);
    },
    fitsOneDrain: (queue, job) => fitsOneDrain(plan, queue, world.planOf(bodyOf(job)).does),
  };
}
