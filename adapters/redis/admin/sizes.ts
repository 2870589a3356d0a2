import type { Overdue, QueueOverview, QueueSizes } from "../../../src/broker.ts";
import { describeFull } from "../connection/errors.ts";

/** Reads the reply of the script in `scripts/admin/sizes.ts`. */
export function readSizes(reply: readonly unknown[]): QueueSizes {
  const [, ready, delayed, held, dead, pauseMs, waiting, rules, oldestAt] = reply;
  return {
    ready: Number(ready),
    delayed: Number(delayed),
    held: Number(held),
    dead: Number(dead),
    paused: Number(pauseMs) !== 0,
    ...(oldestAt !== "" && { oldestAt: Number(oldestAt) }),
    ...(Number(pauseMs) > 0 && { pauseEndsInMs: Number(pauseMs) }),
    ...(Number(waiting) > 0 && { waiting: Number(waiting) }),
    ...(rules !== "" && { rules: JSON.parse(String(rules)) }),
  };
}

export function readOverdue(reply: readonly unknown[]): Overdue {
  const [jobMs, recordMs, leaseMs] = reply.slice(-4);
  return {
    ...(jobMs !== "" && { jobOverdueMs: Number(jobMs) }),
    ...(recordMs !== "" && { recordOverdueMs: Number(recordMs) }),
    ...(leaseMs !== "" && { leaseOverdueMs: Number(leaseMs) }),
  };
}

export function readFull(reply: readonly unknown[]): Pick<QueueOverview, "full"> {
  const field = String(reply[9]);
  return field === "" ? {} : { full: describeFull(field.slice(field.indexOf("|") + 1)) };
}
