import type { Overdue } from "../../src/broker.ts";

/** Returns for how long a job and a record have been due. Leaves out times that have not come. */
export function overdueOf(now: number, jobDueAt = Infinity, recordDueAt = Infinity): Overdue {
  return {
    ...(jobDueAt <= now && { jobOverdueMs: now - jobDueAt }),
    ...(recordDueAt <= now && { recordOverdueMs: now - recordDueAt }),
  };
}
