/**
 * Prints the jobs of one state, for `peek` and `dead`.
 *
 * @module
 */

import { type JobState, PARENT_HEADER } from "../../../src/broker.ts";
import { statusOf } from "../../../src/job/status.ts";
import { parentOf } from "../../../src/job/waits/answers.ts";
import { shownId } from "../../../src/names.ts";
import type { AtQueue } from "../queue_command.ts";
import type { ListEntry } from "../store/managed_queue.ts";
import { printable, printableJson, shownMoment } from "./printable.ts";
import { shownAttempts, shownJobRef, shownReason, shownState, shownWaits } from "./states.ts";

export const PEEK_FLAGS = {
  limit: { kind: "count", unit: "jobs", least: 1, default: 20, help: "maximum number of jobs to show" },
  search: { kind: "text", value: "TEXT", help: "only show jobs whose id, key or error contains this text" },
  bodies: { kind: "switch", help: "also show the jobs' bodies" },
} as const;

const SEARCH_LIMITS: Partial<Record<JobState, string>> = {
  dead: "",
  delayed: ". Errors are searched only in the retries among the first 10,000 delayed jobs",
};

interface PeekFlags {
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
  { queue, io, maxAttempts }: AtQueue,
  { limit, search, newest, bodies, json }: PeekFlags,
): Promise<number> {
  const options = { withBodies: bodies, search, newestFirst: newest };
  const jobs = await queue.peek(state, limit, options);
  for (const job of jobs) {
    if (json) {
      io.out(printableJson(job));
      continue;
    }
    io.out(printable(`${job.id}  ${detailsOf(job, maxAttempts)}`));
    if (job.run?.reason) io.out(`  ${printable(shownReason(job.run))}`);
    const body = job.body ?? job.bodyBase64;
    if (body !== undefined) io.out(`  ${printable(String(body))}`);
  }
  if (jobs.length === 0 && !json) {
    const none = state === "dead" ? "No dead letters" : `No ${shownState(state)} jobs`;
    const hint = SEARCH_LIMITS[state] ?? ". The errors of runs were not searched: see eddy runs";
    io.out(search ? `${none} with this text in their id, key or error${hint}` : none);
  }
  return 0;
}

/**
 * Returns a job's attempts, priority, key, headers and time. Headers' values may be secret, so only their
 * names are shown.
 */
function detailsOf(job: ListEntry, maxAttempts: number | undefined): string {
  const [what, when] = latestMoment(job);
  const headers = Object.keys(job.headers).filter((name) => name !== PARENT_HEADER);
  const parent = parentOf(job);
  const [wait] = shownWaits(job);
  const { waitCount = 0 } = job;
  const more = waitCount > 1 ? ` and ${waitCount - 1} more` : "";
  const attempts = shownAttempts(job, maxAttempts);
  const parts = [
    ...(job.run ? [`run ${job.run.status}`] : wait === undefined ? [] : [statusOf(job)]),
    ...(attempts === undefined ? [] : [`attempts ${attempts}`]),
    ...(job.priority === "normal" ? [] : [`priority ${job.priority}`]),
    ...(job.key === undefined ? [] : [`key ${job.key}`]),
    ...(headers.length === 0 ? [] : [`headers ${headers.join(" ")}`]),
    ...(parent === undefined ? [] : [`parent ${shownJobRef({ ...parent, id: shownId(parent.id) })}`]),
    wait === undefined ? `${what} ${shownMoment(when)}` : `waits for ${wait}${more}`,
  ];
  return `${parts.join(", ")}${job.error === undefined ? "" : `: ${job.error}`}`;
}

/** Returns what happened to a job last, or will happen next, with the time. */
function latestMoment({ enqueuedAt, dueAt, diedAt, doneAt, run }: ListEntry): [string, number] {
  if (doneAt !== undefined) return [run ? "ended" : "done", doneAt];
  if (diedAt !== undefined) return ["failed", diedAt];
  if (dueAt !== undefined && run?.status !== "paused") return ["due", dueAt];
  return ["enqueued", enqueuedAt];
}
