import type { Overdue } from "../../src/broker.ts";

/** When the first job and the first record are due, and when the first lease expires. */
type DueTimes = Readonly<Partial<Record<"job" | "record" | "lease", number | undefined>>>;

/** Returns for how long each of these has been due. Leaves out times that have not come. */
export function overdueOf(
  now: number,
  { job = Infinity, record = Infinity, lease = Infinity }: DueTimes,
): Overdue {
  return {
    ...(job <= now && { jobOverdueMs: now - job }),
    ...(record <= now && { recordOverdueMs: now - record }),
    ...(lease <= now && { leaseOverdueMs: now - lease }),
  };
}
