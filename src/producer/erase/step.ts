/**
 * The contract between an erase and its steps. A step does one page of work in one queue.
 *
 * @module
 */
import type { QueueRecord } from "../../broker.ts";
import type { FullTarget } from "../../job/control_target.ts";
import type { BulkRefusal } from "../../job/list/types.ts";

/** Deleting the pages of a journal or a stream takes about this many requests. */
export const REQUESTS_FOR_PAGES = 5;

export interface Erasure {
  /** In its stored form. */
  readonly key: string;
  readonly targets: readonly FullTarget[];
}

export interface StepResult {
  /** The number of jobs, runs and schedules that it has removed. */
  readonly erased?: number;
  readonly kept?: readonly BulkRefusal[];
  /** True if it has met something of the key, or may have missed something. */
  readonly hasMet?: boolean | undefined;
  /** True if a worker may soon finish a job that it has kept. */
  readonly mayEndSoon?: boolean | undefined;
  /** The place of its next page. Undefined after the last. */
  readonly next?: string | undefined;
}

/** @param place is empty for the first page. */
export type Step = (erasure: Erasure, target: FullTarget, place: string) => Promise<StepResult>;

/** Returns how many requests a page may spend on single jobs or records. */
export function pageRequests({ platform }: FullTarget): number {
  return Math.min(200, Math.ceil(platform.limits.requests / 5));
}

export async function readPage(
  { queue }: FullTarget,
  range: { readonly after: string; readonly before: string; readonly limit?: number },
  place: string,
): Promise<{ readonly records: readonly QueueRecord[]; readonly next: string | undefined }> {
  const after = place.startsWith(range.after) ? place : range.after;
  const { records, hasMore } = await queue.readRecords({ kind: "range", ...range, after });
  return { records, next: hasMore ? records.at(-1)?.name : undefined };
}
