/**
 * Drains that break one promise each, to test that the checks of backlogs notice.
 *
 * @module
 */
import { wrapQueue } from "../../../adapters/kit/wrap_queue.ts";
import { BrokerRefusedError } from "../../../src/errors.ts";
import type { Plan } from "./plan.ts";
import type { PlantedLoop } from "./planted_loops.ts";

const isCalm = ({ faults }: Plan) => faults.length === 0;
const hasOutage = ({ faults: [fault] }: Plan) => fault !== undefined && fault.nth === undefined;
const hasSlowJobs = ({ jobs }: Plan) => jobs.some(({ does }) => does.kind === "works" && does.ms > 5_000);

export const PLANTED_DRAINS: readonly PlantedLoop[] = [
  {
    name: "plans with more requests than it has",
    breaks: "uncoveredStart",
    showsIn: (plan) => isCalm(plan) && plan.jobs[0]?.does.kind === "fetches",
    budget: () => ({ maxRequests: 100 }),
  },
  {
    name: "plans with more time than it has",
    breaks: "uncoveredStart",
    showsIn: (plan) => isCalm(plan) && hasSlowJobs(plan),
    budget: ({ maxMs }) => ({ maxTime: maxMs + 8_000 }),
  },
  {
    name: "refuses requests that its budget covers",
    breaks: "cutShort",
    showsIn: (plan) => isCalm(plan) && plan.isSocket === true && plan.jobs[0]?.does.kind === "fetches",
    budget: () => ({ maxRequests: 7 }),
  },
  {
    name: "starts no job",
    breaks: "noFirstJob",
    showsIn: (plan) => isCalm(plan) && plan.latencyMs[0] >= 10,
    budget: () => ({ maxTime: 100 }),
  },
  {
    name: "runs its first job alone",
    breaks: "aloneInVain",
    showsIn: (plan) => isCalm(plan) && hasSlowJobs(plan),
    options: (plan) => ({ ...plan, concurrency: 1 }),
  },
  {
    name: "does not try again to open a queue",
    breaks: "gaveUp",
    showsIn: hasOutage,
    requests: (queue) =>
      wrapQueue(queue, (original) => ({
        open: () =>
          original.open().catch(() => Promise.reject(new BrokerRefusedError("planted", "open", "No"))),
      })),
  },
  {
    name: "retries without a pause",
    breaks: "noBackoff",
    showsIn: (plan) => hasOutage(plan) && plan.isSocket === true && plan.latencyMs[0] > 0,
    requests: (queue) =>
      wrapQueue(queue, (original) => {
        const open = (): Promise<void> => original.open().catch(open);
        return { open };
      }),
  },
  {
    name: "takes a failed renewal for a lost lease",
    breaks: "droppedHandler",
    showsIn: (plan) => hasOutage(plan) && hasSlowJobs(plan),
    options: (plan) => ({ ...plan, leaseMs: 3_000, requestTimeoutMs: 600 }),
    requests: (queue) =>
      wrapQueue(queue, (original) => ({
        renew: (leaseIds) => original.renew(leaseIds).catch(() => leaseIds.map(() => "lost")),
      })),
  },
  {
    name: "waits for a claim that it never sent",
    breaks: "idling",
    showsIn: (plan) => isCalm(plan) && plan.waits,
    requests: (queue) => wrapQueue(queue, () => ({ claim: () => new Promise(() => {}) })),
  },
];
