/**
 * The changes that any verdict or save can carry. Full only.
 *
 * @module
 */
import type { RecordWrite } from "./records.ts";
import type { JobMessage } from "./signals.ts";

/** The most characters of a record that a commit writes. */
export const MAX_RECORD_LENGTH = 200_000;

/**
 * Takes effect if and only if its verdict or save does. So a commit has no effect after the job's lease is
 * lost, or after the job was cancelled.
 *
 * A verdict commits once. A repeated save may commit again, so its jobs need `dedupe`.
 *
 * A broker without `atomic` writes the records first, unless all have `mayLag`. A commit that is lost may
 * then leave new records behind, but it never replaces or deletes one.
 */
export interface Commit<FollowUp> {
  /**
   * Up to `MAX_RECORDS` records of the job's queue, with different names. They are written whatever their
   * version is. Each costs the same however many records the queue has. Watches need not be woken. A
   * record that has a due time must get one in each write.
   */
  readonly writes?: readonly Omit<RecordWrite, "ifVersion">[] | undefined;
  /** Jobs to add, to any queue. A broker may add them after the other verdicts of the request. */
  readonly enqueue?: readonly FollowUp[] | undefined;
  /** Wake, answer or cancel other jobs. */
  readonly messages?: readonly JobMessage[] | undefined;
  /**
   * How many of the job's signals the worker knows. If the held job has more, the result is `unseen`. A save
   * then takes effect all the same. An ack or a dead letter has no more effect than a lost one, and the job
   * stays under its lease. A retry and a release ignore this field.
   *
   * The check and the verdict are one step, so `signal` never returns `delivered` in between.
   */
  readonly seen?: number | undefined;
  /**
   * The beginning of the last line that was saved under this lease, or "" before the first. If no line of the
   * held job's text sorts at or after it, a failover has lost that save. The result is then `lost`, and the
   * broker ends the lease as `abandon` does, or lets it expire.
   *
   * A broker that cannot lose a save while it keeps the lease may ignore this field.
   */
  readonly continues?: string | undefined;
}
