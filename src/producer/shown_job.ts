/**
 * Turns jobs into JSON, for the API and for commands.
 *
 * @module
 */

import type { PeekedJob, RawBody } from "../broker.ts";
import { toText } from "../define/body.ts";
import { shownValue } from "../define/shown_value.ts";
import type { FullTarget } from "../job/control_target.ts";
import { shownHeaders } from "../job/groups/headers.ts";
import { withPausedKeys } from "../job/paused_keys/paused_jobs.ts";
import { readSaved, sendersHeaders, triedOf } from "../job/saved.ts";
import { MAX_SAVED_WAITS } from "../job/saved_waits.ts";
import { statusOf } from "../job/status.ts";
import { type JobWait, waitingFor } from "../job/waits/details.ts";
import { toBase64 } from "../util/base64.ts";
import { type RunDetails, runOf } from "../workflow/journal/details.ts";
import { bodyStart, type ShownBodies } from "./body_start.ts";
import { pageOfJobs } from "./job_pages.ts";
import { withShownIds } from "./peek.ts";
import { detailsOf, type JobDetails, wholeDetailsOf } from "./single_jobs.ts";

/** The values of a run's calls may have this many characters of JSON together. So may its messages. */
const MAX_VALUES_LENGTH = 100_000;

/**
 * Returns a job with values that JSON can hold.
 *
 * @param readsPages false to leave out the calls of a run whose journal has outgrown its job.
 */
export async function shownJob(
  { queue, isWorkflow }: FullTarget,
  found: PeekedJob,
  readsPages: boolean,
): Promise<JobDetails> {
  const isBrief = !readsPages && readSaved(found.saved).pages;
  const job = isBrief ? detailsOf(queue.name, found) : await wholeDetailsOf(queue, found, isWorkflow);
  const { run, result, signals } = job;
  const calls = run?.calls && withShownValues(run.calls);
  const steps = calls?.filter(({ kind, state }) => kind === "step" && state === "done");
  return {
    ...job,
    ...(result !== undefined && { result: shownValue(result) }),
    ...(signals && {
      signals: Object.fromEntries(Object.entries(signals).map(([name, one]) => [name, shownValue(one)])),
    }),
    ...(run && { run: { ...run, calls, inbox: run.inbox && withShownValues(run.inbox) } }),
    ...(steps && { steps: Object.fromEntries(steps.map(({ name, value = null }) => [name, value])) }),
  };
}

/** A value that no longer fits is replaced by its size. */
function withShownValues<T extends { readonly value?: unknown }>(items: readonly T[]): T[] {
  let left = MAX_VALUES_LENGTH;
  return items.map((item) => {
    if (item.value === undefined) return item;
    const value = shownValue(item.value);
    const { length } = JSON.stringify(value);
    if (length > left) return { ...item, value: `[${length} characters]` };
    left -= length;
    return { ...item, value };
  });
}

/** A job can wait for a thousand children. A list shows this many of its waits. */
const LISTED_WAITS = 10;

export interface ListedJob extends Omit<PeekedJob, "body" | "bookmark" | "result" | "saved" | "signals"> {
  /** Why a job became a dead letter, or why it waits for a retry. */
  readonly error?: string;
  /** The first of the job's `waitCount` waits. */
  readonly waitingFor?: readonly JobWait[];
  readonly waitCount?: number;
  /** Set if it is delayed until its key's pause ends. */
  readonly waitReason?: "keyPaused";
  /** The milliseconds from a dead letter's first attempt to the end of its last, if it used up several. */
  readonly triedMs?: number | undefined;
  /** Set if the caller asked for the start of each body. */
  readonly bodyStart?: string;
  /** Set for a run that has begun. */
  readonly run?: RunDetails;
}

/**
 * Returns a job as lists show it, with its body only if that was asked for. Its result and what its handler
 * saved may be long, so only the lookup of a single job returns them.
 */
export function listedJob(peeked: PeekedJob, withBody: ShownBodies): Record<string, unknown> {
  const { result: _result, saved: _saved, signals: _signals, ...job } = peeked;
  const waits = waitingFor(peeked);
  const saved = readSaved(peeked.saved);
  const allWaits = saved.awaits?.length === MAX_SAVED_WAITS ? saved.awaitCount : undefined;
  const listed: ListedJob = waits
    ? { ...job, waitingFor: waits.slice(0, LISTED_WAITS), waitCount: allWaits ?? waits.length }
    : job;
  const run = runOf(job, saved);
  const error = errorOf(peeked);
  const known = { ...triedOf(peeked), ...(run && { run }), ...(error && { error }) };
  return shownWithBody({ ...listed, ...known, body: job.body }, withBody);
}

/** Returns why a job became a dead letter, or why it waits for a retry. */
export function errorOf(job: PeekedJob): string | undefined {
  if (!waitsForRetry(job)) return job.error;
  const saved = readSaved(job.saved);
  return (runOf(job, saved) ? saved.listing?.error : saved.failure?.message) || job.error;
}

/** True for a job or a run in a backoff. A free retry leaves no attempt behind, but a list of failures. */
export function waitsForRetry(job: PeekedJob): boolean {
  if (job.state !== "delayed") return false;
  const saved = readSaved(job.saved);
  const attempts = job.attempts || Number((saved.failure ?? saved.failures) !== undefined);
  return statusOf({ ...job, attempts, waitingFor: waitingFor(job), run: runOf(job, saved) }) === "retrying";
}

/** Returns a page of the jobs in one state, as lists show them. */
export async function listedPage(
  ...[target, state, query]: Parameters<typeof pageOfJobs>
): Promise<{ readonly jobs: readonly object[]; readonly cursor?: string }> {
  const page = await pageOfJobs(target, state, query);
  const jobs = (await withPausedKeys(target, page.jobs)).map((job) =>
    listedJob(withShownIds({ ...job, headers: shownHeaders(sendersHeaders(job)) }), query.withBodies),
  );
  return { ...page, jobs };
}

/** Returns a job's fields, with its body only if that was asked for. */
export function shownWithBody(
  { body, ...rest }: { readonly body: RawBody },
  withBody: ShownBodies,
): Record<string, unknown> {
  if (withBody === "start") return { ...rest, bodyStart: bodyStart(body) };
  return withBody ? { ...rest, ...bodyFields(body) } : rest;
}

/** Returns a body as text if it is text, else as base64, so that its exact bytes can be restored. */
function bodyFields(body: RawBody): Record<string, string> {
  try {
    return { body: toText(body) };
  } catch {
    return { bodyBase64: toBase64(body as Uint8Array) };
  }
}
