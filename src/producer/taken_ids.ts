/**
 * Refuses the jobs whose id belongs to a job of another key.
 *
 * @module
 */
import type { Enqueued, NewJob } from "../broker.ts";
import { IdTakenError } from "../errors.ts";
import { shownId } from "../names.ts";

export const TAKEN_ID_CURE = "Ids belong to the whole queue, so put the key into the id";
/** Says why a job was refused, without its id. */
export const ID_TAKEN_REASON: string = `A job of another key has this id. ${TAKEN_ID_CURE}`;
/** A message names this many ids. The error's `ids` has all. */
const MAX_NAMED = 10;

/** An {@linkcode IdTakenError} with the details that the HTTP API and the commands report for each job. */
export class RefusedJobsError extends IdTakenError {
  /** The positions of the refused jobs in their call. */
  readonly indexes: readonly number[];
  /** The results of the other jobs, in order. Empty if none was sent. */
  readonly others: readonly Enqueued[];

  constructor(
    queue: string,
    ids: readonly string[],
    indexes: readonly number[],
    others: readonly Enqueued[],
  ) {
    const more = ids.length > MAX_NAMED ? ` and ${ids.length - MAX_NAMED} more (see the error's ids)` : "";
    const named = ids.slice(0, MAX_NAMED).map((id) => JSON.stringify(id));
    const why = `a job of another key has the id ${named.join(", ")}${more}`;
    super(`Cannot enqueue to queue ${queue}: ${why}. ${whatIsStored(others)}. ${TAKEN_ID_CURE}`, queue, ids);
    this.indexes = indexes;
    this.others = others;
  }
}

export function whatIsStored(others: readonly Enqueued[]): string {
  return others.length === 0 ? "Nothing was stored" : "All other jobs of the call are in the queue";
}

/** @throws {IdTakenError} when jobs of one call have the same id and different keys. */
export function assertOneKeyPerId(queue: string, jobs: readonly NewJob[]): void {
  if (jobs.length < 2) return;
  const keys = new Map<string, string>();
  const indexes = jobs.flatMap(({ id, key, dedupe }, index) => {
    if (!dedupe || key === undefined) return [];
    if (!keys.has(id)) keys.set(id, key);
    return keys.get(id) === key ? [] : index;
  });
  const ids = indexes.map((index) => shownId((jobs[index] as NewJob).id));
  if (ids.length > 0) throw new RefusedJobsError(queue, ids, indexes, []);
}

/** @throws {IdTakenError} when the broker has left out a job, because a job of another key holds its id. */
export function assertNoneRefused(queue: string, results: readonly Enqueued[]): void {
  if (!results.some(isRefused)) return;
  const ids = results.filter(isRefused).map(({ id }) => id);
  const indexes = results.flatMap((result, index) => (isRefused(result) ? index : []));
  const others = results.filter((result) => !isRefused(result));
  throw new RefusedJobsError(queue, ids, indexes, others);
}

export function isRefused({ isHeldByOtherKey }: Enqueued): boolean {
  return isHeldByOtherKey === true;
}
