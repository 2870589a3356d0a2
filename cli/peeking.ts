/**
 * Prints the jobs of one state, for `peek` and `dead`.
 *
 * @module
 */

import type { JobState, PeekedJob } from "../src/broker.ts";
import { peekJobs } from "../src/enqueue/peek.ts";
import { shown } from "../src/http/queues.ts";
import { printable, shownMoment } from "./printable.ts";
import type { AtQueue } from "./queue_command.ts";

export const PEEK_FLAGS = {
  limit: { kind: "count", unit: "jobs", least: 1, default: 20, help: "maximum number of jobs to show" },
  search: { kind: "text", value: "TEXT", help: "only show jobs whose id, key or error contains this text" },
  bodies: { kind: "switch", help: "also show the jobs' bodies" },
} as const;

export interface PeekFlags {
  readonly limit: number;
  readonly search?: string | undefined;
  /** True to show the newest dead letters first. */
  readonly newest?: boolean | undefined;
  readonly bodies: boolean;
  readonly json: boolean;
}

/** Prints up to `limit` jobs of a state. With `json`, each line is one job. */
export async function peekAt(
  state: JobState,
  { queue, io, able, maxAttempts }: AtQueue,
  { limit, search, newest, bodies, json }: PeekFlags,
): Promise<number> {
  const options = { withBodies: bodies, search, newestFirst: newest };
  const jobs = await peekJobs(able("peek", queue.peek), state, limit, options);
  for (const job of jobs) {
    const fields = shown(job, bodies);
    if (json) {
      io.out(JSON.stringify(fields));
      continue;
    }
    io.out(printable(`${job.id}  ${detailsOf(job, maxAttempts)}`));
    const body = fields.body ?? fields.bodyBase64;
    if (body !== undefined) io.out(`  ${printable(String(body))}`);
  }
  if (jobs.length === 0 && !json) {
    const none = state === "dead" ? "No dead letters" : `No ${state} jobs`;
    io.out(search ? `${none} with this text in their id, key or error` : none);
  }
  return 0;
}

/**
 * Returns a job's attempts, priority, key, headers and time. Headers' values may be secret, so only their
 * names are shown.
 */
function detailsOf(job: PeekedJob, maxAttempts: number | undefined): string {
  const [what, when] = latestMoment(job);
  const headers = Object.keys(job.headers);
  const parts = [
    `attempts ${job.attempts}${maxAttempts === undefined ? "" : ` of ${maxAttempts}`}`,
    ...(job.priority === "normal" ? [] : [`priority ${job.priority}`]),
    ...(job.key === undefined ? [] : [`key ${job.key}`]),
    ...(headers.length === 0 ? [] : [`headers ${headers.join(" ")}`]),
    `${what} ${shownMoment(when)}`,
  ];
  return `${parts.join(", ")}${job.error === undefined ? "" : `: ${job.error}`}`;
}

/** Returns what happened to a job last, or will happen next, with the time. */
function latestMoment({ enqueuedAt, dueAt, diedAt, doneAt }: PeekedJob): [string, number] {
  if (doneAt !== undefined) return ["done", doneAt];
  if (diedAt !== undefined) return ["died", diedAt];
  if (dueAt !== undefined) return ["due", dueAt];
  return ["enqueued", enqueuedAt];
}
