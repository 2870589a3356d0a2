/**
 * Loops that break one promise each, to test that the checks notice.
 *
 * @module
 */
import { wrapQueue } from "../../../adapters/kit/wrap_queue.ts";
import type { Delivery, ExchangeRequest, Settlement, Verdict } from "../../../src/broker.ts";
import type { Tamper } from "./door.ts";
import type { LoopFault } from "./loop_fault.ts";
import type { Plan } from "./plan.ts";
import type { Promised } from "./violation.ts";

export interface PlantedLoop extends LoopFault {
  readonly name: string;
  readonly breaks: Promised;
  /** True for the workloads in which the fault can show. */
  readonly showsIn: (plan: Plan) => boolean;
}

const hasWorkers = ({ cron, calmMs }: Plan) => cron === undefined && calmMs === 0;
const hasCron = ({ cron, calmMs }: Plan) => cron !== undefined && calmMs === 0;
const keepsDead = ({ queues }: Plan) => (queues[0]?.maxDead ?? 0) > 0;

/** Changes the requests of a loop whose broker has `exchange`. */
function sending(change: (request: ExchangeRequest) => Partial<ExchangeRequest>): Tamper {
  return (queue) =>
    wrapQueue(queue, (original) => ({
      exchange: (request) => original.exchange({ ...request, ...change(request) }),
    }));
}

function judging(change: (verdict: Settlement["verdict"]) => Verdict | undefined): Tamper {
  return sending(({ settle }) => ({
    settle: settle.map(({ delivery, verdict }) => ({ delivery, verdict: change(verdict) ?? verdict })),
  }));
}

export const PLANTED_LOOPS: readonly PlantedLoop[] = [
  {
    name: "sends no renewals",
    breaks: "leaseNotRenewed",
    showsIn: ({ jobs, queues }) =>
      jobs.some(({ does }) => does.kind === "works" && does.ms > (queues[0]?.leaseMs ?? 0)),
    requests: (queue) =>
      wrapQueue(queue, (original) => ({
        renew: async (leaseIds) => leaseIds.map(() => "held"),
        exchange: async (request) => ({
          ...(await original.exchange({ ...request, renew: [] })),
          renewed: request.renew.map(() => "held"),
        }),
      })),
  },
  {
    name: "drops the releases of a drain",
    breaks: "attemptLost",
    showsIn: hasCron,
    requests: (queue) =>
      wrapQueue(queue, (original) => ({
        exchange: async (request) => {
          if (!request.settle.some(({ verdict }) => verdict.kind === "release"))
            return original.exchange(request);
          const reply = await original.exchange({ ...request, settle: [] });
          return { ...reply, settled: request.settle.map(() => "lost") };
        },
      })),
  },
  {
    name: "charges a job that a drain interrupted",
    breaks: "chargedUnjustly",
    showsIn: hasCron,
    requests: judging(({ kind }) =>
      kind === "release"
        ? { kind: "retry", delayMs: 0, error: "The job does not fit into one drain" }
        : undefined,
    ),
  },
  {
    name: "keeps prefetched jobs behind a slow one",
    breaks: "stuckPrefetch",
    showsIn: hasWorkers,
    options: (plan) => (plan.prefetch === "auto" ? { ...plan, prefetch: 8 } : plan),
  },
  {
    name: "releases a prefetched job with its next request",
    breaks: "earlyRelease",
    showsIn: hasWorkers,
    requests: (queue) => {
      let prefetched: readonly Delivery[] = [];
      return wrapQueue(queue, (original) => ({
        exchange: async (request) => {
          const releases = prefetched.map(
            (delivery): Settlement => ({ delivery, verdict: { kind: "release" } }),
          );
          const reply = await original.exchange({ ...request, settle: [...request.settle, ...releases] });
          prefetched = reply.claimed?.deliveries.slice(7, 8) ?? [];
          return { ...reply, settled: reply.settled.slice(0, request.settle.length) };
        },
      }));
    },
  },
  {
    name: "claims with each release",
    breaks: "reclaimedBusy",
    showsIn: hasWorkers,
    requests: sending(({ settle, claim }) => {
      const leaseId = settle.find(({ verdict }) => verdict.kind === "release")?.delivery.leaseId;
      return claim || !leaseId ? {} : { claim: { leaseId: `${leaseId}-again`, max: 1, waitMs: 0 } };
    }),
  },
  {
    name: "claims ahead after a reply that has emptied the queue",
    breaks: "claimWithoutSlot",
    showsIn: hasWorkers,
    requests: (queue) =>
      wrapQueue(queue, (original) => ({
        exchange: async (request) => {
          const { claimed, ...reply } = await original.exchange(request);
          return { ...reply, claimed: claimed?.deliveries.length ? { ...claimed, nextDueMs: 0 } : claimed };
        },
      })),
  },
  {
    name: "retries a job that succeeded",
    breaks: "successRejected",
    showsIn: hasWorkers,
    requests: judging(({ kind }) => (kind === "ack" ? { kind: "retry", delayMs: 0 } : undefined)),
  },
  {
    name: "does not recognise a job that succeeded too late",
    breaks: "succeededButDead",
    showsIn: ({ jobs, workers }) => workers.length > 1 && jobs.some(({ does }) => does.kind === "computes"),
    requests: (queue) =>
      wrapQueue(queue, (original) => ({
        find: async () => undefined,
        exchange: async (request) => {
          const { claimed, ...reply } = await original.exchange(request);
          const deliveries = claimed?.deliveries.map((one) => ({ ...one, enqueuedAt: one.attempt })) ?? [];
          return { ...reply, claimed: claimed && { ...claimed, deliveries } };
        },
      })),
  },
  {
    name: "lets a job that timed out wait for a minute",
    breaks: "lateRetry",
    showsIn: ({ queues }) => queues[0]?.timeoutMs !== undefined && queues[0].cleanUpMs === undefined,
    requests: (queue) =>
      wrapQueue(
        judging((verdict) => (verdict.kind === "retry" ? { ...verdict, delayMs: 60_000 } : undefined))(queue),
        () => ({ runNow: async () => "ready" }),
      ),
  },
  {
    name: "deletes too few dead letters",
    breaks: "upkeepBehind",
    showsIn: (plan) => keepsDead(plan) && plan.jobs[0]?.count === 45,
    options: (plan) => ({ ...plan, maxDead: 100 }),
  },
  {
    name: "deletes too many dead letters",
    breaks: "deletedUnjustly",
    showsIn: keepsDead,
    options: (plan) => ({ ...plan, maxDead: 0 }),
  },
];
