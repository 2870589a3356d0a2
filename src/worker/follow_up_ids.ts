/**
 * Reports the follow-ups whose ids were taken. The handler that enqueued them has moved on by then.
 *
 * @module
 */
import type { Delivery, ExchangeReply, NewJob, Verdict } from "../broker.ts";
import { SEED_HEADER, TAKEN_HEADER } from "../define/checked.ts";
import { isSchedule } from "../define/schedule.ts";
import { withoutMarks } from "../job/key_marks.ts";
import type { JobContext } from "../job/running/job_context.ts";
import { readSaved } from "../job/saved.ts";
import type { LogSink } from "../log.ts";
import { settlementsOf } from "../loop/send_request.ts";
import type { RequestView } from "../loop/views.ts";
import { shownId } from "../names.ts";
import { ignoreRejection } from "../util/async.ts";

/** A line of the log names this many duplicates. A page that runs twice may bring a thousand. */
const MAX_NAMED = 10;

/** Returns the verdict for a job whose id another key held, unless someone has redriven it. */
export function verdictForTakenId({ headers, saved }: Delivery): Verdict | undefined {
  const id = headers[TAKEN_HEADER];
  if (id === undefined || readSaved(saved).wasDead) return undefined;
  return {
    kind: "dead",
    error: `The job did not run, because a job of another key holds its id "${shownId(id)}". Put the key into each id. Redrive this job to run it under a new id`,
  };
}

/**
 * Logs the follow-ups of a request that were dropped as duplicates.
 *
 * @param followsFailure is true if the request before has failed. A run's save may have arrived all the same,
 * and its jobs are then their own duplicates.
 */
export function logDuplicates(
  { log, queue }: Pick<JobContext, "log" | "queue">,
  request: RequestView,
  duplicates: NonNullable<ExchangeReply["duplicates"]>,
  followsFailure: boolean,
): void {
  const unnamed = Map.groupBy(duplicates, (one) => `${one.queue}|${one.id}`);
  // Of several follow-ups with one id, the last ones are the duplicates.
  for (const { delivery, verdict } of settlementsOf(request).toReversed()) {
    const dropped = (verdict.enqueue ?? []).filter(({ queue, job }) => {
      const seed = job.headers[SEED_HEADER];
      const isEddys =
        isSchedule(delivery) || seed === withoutMarks(job.id) || (seed !== undefined && followsFailure);
      return !isEddys && unnamed.get(`${queue}|${job.id}`)?.pop() !== undefined;
    });
    for (const [target, some] of Map.groupBy(dropped, (one) => one.queue)) {
      const jobs = some.map(({ job }) => job);
      logDropped(log, { queue: queue.name, job: shownId(delivery.id), target }, jobs);
    }
  }
}

/** Writes one line for follow-ups that were dropped as duplicates. Never throws. */
export function logDropped(log: LogSink | undefined, origin: object, jobs: readonly NewJob[]): void {
  // With `unique`, a duplicate is wanted: the waiting job does its work.
  const level = jobs.every(({ unique }) => unique) ? "debug" : "warn";
  const ids = jobs.slice(0, MAX_NAMED).map(({ id }) => shownId(id));
  const message = "Follow-up jobs were dropped as duplicates, because their ids are taken";
  try {
    ignoreRejection(log?.(level, message, { ...origin, ids: ids.join(", "), count: jobs.length }));
  } catch {
    // A log that fails must not cost the other jobs of the request.
  }
}
