/**
 * Describes what a job waits for.
 *
 * @module
 */
import type { JobDetails } from "../../../src/producer/single_jobs.ts";
import { shownMoment } from "./printable.ts";

/** Returns one text for each wait: `signal "clicked" until 2026-12-20T09:12:31.520Z`. */
export function shownWaits({ waitingFor = [] }: Pick<JobDetails, "waitingFor">): string[] {
  return waitingFor.map(({ kind, name, child, until, isMessage }) => {
    const job = child === undefined ? "" : ` (${shownJobRef(child)})`;
    return `${isMessage ? "message" : kind} "${name}"${job}${until === undefined ? "" : ` until ${shownMoment(until)}`}`;
  });
}

/** Returns a parent or a child as text: `job 42 of orders`. */
export function shownJobRef({ queue, id }: NonNullable<JobDetails["parent"]>): string {
  return `job ${id} of ${queue}`;
}

/** Returns when a job goes on by itself. The `dueAt` of a waiting job may be only its next routine check. */
export function continuesAt({
  waitingFor,
  dueAt,
}: Pick<JobDetails, "waitingFor" | "dueAt">): number | undefined {
  if (waitingFor === undefined) return dueAt;
  const ends = waitingFor.flatMap(({ until }) => until ?? []);
  return ends.length === 0 ? undefined : Math.min(...ends);
}
