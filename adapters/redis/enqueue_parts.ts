/**
 * Splits an enqueue that is too large for one request, or for one script.
 *
 * @module
 */

import { type NewGroup, type NewJob, PARENT_HEADER } from "../../src/broker.ts";
import { fromSavedFollowUp, withoutTakenId, writeCounts } from "../kit/core.ts";
import { MAX_STEP_JOBS, stepsFor } from "./connection/steps.ts";
import { newRecord } from "./format/job_record.ts";

/** Room for everything in a request but the jobs: the script, keys and ids. */
export const OVERHEAD_BYTES = 94_000;
/** The same for an exchange, which has a longer script and may carry a summary of the history. */
export const EXCHANGE_OVERHEAD_BYTES = 174_000;
/** A character takes at most six bytes in JSON, as in `\u0000`. */
const MAX_BYTES_PER_CHARACTER = 6;

const encoder = new TextEncoder();

/** Marks the delay of a job whose id is unique. */
const UNIQUE_MARKS = { untilStarted: "w", latest: "l" } as const;

/** Redis takes no fractions of a millisecond, and gopher-lua cannot read a number such as `1e+21`. */
export function wholeMs(ms: number): string {
  return String(Math.min(Math.max(0, Math.ceil(ms)), Number.MAX_SAFE_INTEGER));
}

/** Returns a job as the arguments for `add` in `scripts/enqueue/add.ts`: its delay and its record. */
export function jobArgs(job: NewJob): [string, string] {
  const lasting = job.replacesDone ? `r${job.replacesDone.doneAt}` : "u";
  const unique = job.dedupe ? (job.unique === undefined ? lasting : UNIQUE_MARKS[job.unique]) : "";
  const child = PARENT_HEADER in job.headers ? "c" : "";
  const marks = `${unique}${job.key === undefined ? "" : "="}${child}`;
  const texts = job.records?.flatMap(({ name, version, value }) => [name, `${version}|${value}`]);
  return [`${wholeMs(job.delayMs)}${marks}${texts ? JSON.stringify(texts) : ""}`, newRecord(job)];
}

/** Returns the id that a job without a caller gets if another key holds its own, or "" if none can. */
export function standInId(job: NewJob): string {
  return job.dedupe && job.key !== undefined ? withoutTakenId(job).id : "";
}

/** Returns a group as `open_group` in `scripts/messages/groups.ts` takes it. */
export function groupText(group: NewGroup): string {
  const { id, counts, moving, onDead, onCancelled, outer } = group;
  const { queue, job, dedupeWindowMs } = fromSavedFollowUp(group.whenDone);
  const [when, record] = jobArgs(job);
  const head = [onDead, onCancelled, queue, dedupeWindowMs, when, job.id, outer].join("|");
  // The head has fixed fields, so further ones go into the JSON.
  const json = JSON.stringify({ standIn: standInId(job) || undefined, ...group });
  return [id, writeCounts(counts), moving, head, json, record].join("\n");
}

/** True if an exchange with these steps is too large. */
export function exceedsRequest(steps: readonly string[][], maxRequestBytes: number): boolean {
  const maxBytes = Math.max(maxRequestBytes - EXCHANGE_OVERHEAD_BYTES, OVERHEAD_BYTES);
  let characters = 0;
  for (const args of steps) for (const arg of args) characters += arg.length + 4;
  if (characters * MAX_BYTES_PER_CHARACTER <= maxBytes) return false;
  return encoder.encode(JSON.stringify(steps)).byteLength > maxBytes;
}

/**
 * Returns the jobs as arguments of the enqueue script, in as few parts as fit into requests. A job that is
 * larger than a request gets a part of its own, for the server to refuse.
 */
export function splitIntoParts(jobs: readonly NewJob[], maxRequestBytes: number): string[][] {
  const maxBytes = maxRequestBytes - OVERHEAD_BYTES;
  const args: string[] = [];
  let characters = 0;
  for (const job of jobs) {
    if (job.opens !== undefined) {
      const group = groupText(job.opens);
      args.push("open", group);
      characters += group.length + 40;
    }
    const [when, record] = jobArgs(job);
    args.push(when, record);
    characters += when.length + record.length + 40;
  }
  if (characters * MAX_BYTES_PER_CHARACTER <= maxBytes) return [args];

  const parts: string[][] = [];
  let part: string[] = [];
  let partBytes = 0;
  for (let at = 0; at < args.length; at += 2) {
    const [delay, record] = [args[at] as string, args[at + 1] as string];
    const bytes = encoder.encode(JSON.stringify(delay + record)).byteLength + 8;
    if (part.length > 0 && partBytes + bytes > maxBytes) {
      parts.push(part);
      part = [];
      partBytes = 0;
    }
    part.push(delay, record);
    partBytes += bytes;
  }
  return [...parts, part];
}

/** Returns the arguments of these jobs in steps. Plain jobs need only one. */
export function splitIntoSteps(jobs: readonly NewJob[], args: string[]): string[][] {
  if (jobs.every((job) => job.delayMs === 0 && !(job.dedupe || job.key || job.records || job.opens)))
    return [args];
  // A job has two arguments. Without a key and `unique`, adding it is half the work of moving it.
  const size = 2 * (jobs.some((job) => job.key ?? job.unique) ? MAX_STEP_JOBS : 2 * MAX_STEP_JOBS);
  return stepsFor(args.length, size, (from) => args.slice(from, from + size));
}

export function countJobs(args: readonly string[]): number {
  return args.length / 2 - args.filter((arg) => arg === "open").length;
}
