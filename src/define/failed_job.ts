/**
 * The body of the job that the option `onFailure` enqueues.
 *
 * @module
 */
import type { PlainError } from "../errors.ts";

/** The reasons why a call's work may remain, with their texts for operators. */
export const NOT_UNDONE = {
  "undo-failed": "its undo has failed",
  threw: "it threw, perhaps after it had acted",
  "no-answer": "it never answered",
  "value-lost": "it succeeded, but its value could not be stored",
  "no-undo": "the child finished with undos of its own, and its invoke has none",
  unfinished: "the child stopped halfway, so its undo got no result",
  "in-child": "the child's own record names the work",
  continued: "it came before a run.continue, which leaves undos behind",
  restarted: "it came before a restart, which repeats work without undoing it",
  crashed: "the run killed too many workers to get to its undos",
} as const;

/** A call whose work may have happened, and was not taken back. */
export interface NotUndone {
  /** The call's name, such as `charge #2`. */
  readonly step: string;
  readonly reason: keyof typeof NOT_UNDONE;
  /** True for a call of an earlier run with this id, whose record `again` has replaced. */
  readonly isEarlier?: true | undefined;
}

export interface FailedJob<Body = unknown> {
  /** The queue and the id of the job or run. */
  readonly queue: string;
  readonly id: string;
  /**
   * The body as it was enqueued, without its schema's changes. Unset for bytes, for a body that cannot be
   * read, and for one of more than 64 kB. `find` has those. Keep it out of logs, like any other body. A run
   * that has continued reports its last body.
   */
  readonly body?: Body | undefined;
  readonly key?: string | undefined;
  /** Always `failed` for a plain job. */
  readonly reason: "failed" | "cancelled" | "deadline";
  readonly error: PlainError;
  /** The step or child whose failure has ended the run. */
  readonly step?: string | undefined;
  /** The steps whose undo has failed. Unset if there are none. */
  readonly failedUndos?: readonly string[] | undefined;
  /** The first 100 calls whose work may remain. `find` has all. Unset if there are none. */
  readonly notUndone?: readonly NotUndone[] | undefined;
  /** The names of the first 100 signals that the run accepted, and never read. Unset if there are none. */
  readonly unreadSignals?: readonly string[] | undefined;
  /** Unix milliseconds. */
  readonly at: number;
}

export function describeNotUndone({ step, reason, isEarlier }: NotUndone): string {
  return `${step}${isEarlier ? " of an earlier run" : ""}: ${NOT_UNDONE[reason]}`;
}
