/**
 * Decides when due records start a drain in an object whose worker has no schedules.
 *
 * The worker may be unable to handle a record, such as the schedule of an earlier deploy. That record stays
 * due. So the pause after each drain is as long as the record was overdue then.
 *
 * @module
 */

const LONGEST_PAUSE_MS = 3_600_000;

/** All times are Unix milliseconds. */
export class DueRecords {
  readonly #drainedAt = new Map<string, number>();

  /** Call when a drain of these queues begins. */
  draining(queues: readonly string[], now: number): void {
    for (const queue of queues) this.#drainedAt.set(queue, now);
  }

  /** Returns when to drain a queue whose first record is due at `dueAt`. */
  drainAt(queue: string, dueAt: number): number {
    const drainedAt = this.#drainedAt.get(queue) ?? 0;
    return drainedAt < dueAt ? dueAt : drainedAt + Math.min(drainedAt - dueAt, LONGEST_PAUSE_MS);
  }
}
