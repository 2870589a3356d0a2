/**
 * Checks the order in which claims return jobs.
 *
 * @module
 */
import type { JobView } from "./model_views.ts";
import type { Fail } from "./violation.ts";

/** A waiting level is skipped at most this often in a row. Low may also wait for normal's turn. */
const MOST_PASSED_OVER = [0, 7, 8] as const;

/**
 * Within a level the oldest job comes first, if it is certain which one is older. Within one reply, higher
 * levels come first.
 */
export function checkOrder(taken: readonly JobView[], left: readonly JobView[], fail: Fail): void {
  for (const [index, job] of taken.entries()) {
    for (const other of [...taken.slice(index + 1), ...left]) {
      if (other.level === job.level && other.latest < job.earliest) {
        const promised = job.key === undefined ? "wrongOrder" : "unfairTurns";
        fail(promised, `job ${job.id} was handed out before ${other.id}, which is older`);
      }
    }
    const next = taken[index + 1];
    if (next !== undefined && next.level < job.level) {
      fail("wrongOrder", `job ${job.id} stands before ${next.id}, which is of a higher level`);
    }
  }
}

/** Counts how often levels with waiting jobs were skipped. */
export function checkLevels(
  taken: readonly JobView[],
  left: readonly JobView[],
  passedOver: [number, number, number],
  fail: Fail,
): void {
  for (const level of [1, 2] as const) {
    const own = taken.filter((job) => job.level === level).length;
    // Jobs whose place is not known may wait for others of their key.
    const waits = left.some((job) => job.level === level && job.latest < Number.POSITIVE_INFINITY);
    if (own > 0 || !waits) {
      passedOver[level] = 0;
      continue;
    }
    passedOver[level] += taken.filter((job) => job.level < level).length;
    if (passedOver[level] > MOST_PASSED_OVER[level]) {
      fail("starved", `level ${level} was passed over ${passedOver[level]} times in a row`);
    }
  }
}
