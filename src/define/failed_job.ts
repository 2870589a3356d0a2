/**
 * The body of the job that the option `onFailure` enqueues.
 *
 * @module
 */
import type { PlainError } from "../errors.ts";

export interface FailedJob {
  /** The queue and the id of the job or run. Pass them to `find` for its body. */
  readonly queue: string;
  readonly id: string;
  readonly key?: string | undefined;
  /** Always `failed` for a plain job. */
  readonly reason: "failed" | "cancelled" | "deadline";
  readonly error: PlainError;
  /** The step or child whose failure has ended the run. */
  readonly step?: string | undefined;
  /** The steps whose undo has failed. Unset if there are none. */
  readonly failedUndos?: readonly string[] | undefined;
  /** Unix milliseconds. */
  readonly at: number;
}
