import type { JobState, PeekedJob, PeekOptions } from "../../../src/broker.ts";
import { lowerCase } from "../../kit/core.ts";
import { MAX_STEP_BYTES, MAX_STEPS, type ScriptCaller, stepsFor } from "../connection/steps.ts";
import { type ReadRecord, readRecord } from "../format/job_record.ts";
import { refOf } from "../format/refs.ts";
import { PEEK } from "../scripts/mod.ts";

/** Stands for "no limit", as a number that Redis can read. */
const MAX_PEEKED = 1_000_000_000;
/** The size of a search's request. With `inFewRequests`, each one is twice as large as the last. */
const SEARCH = { steps: 8, bytesPerStep: 1_500_000 } as const;
/** A search for a key usually reads all jobs, so its requests are this many times larger. */
const KEY_SEARCH_SCALE = 8;
/** The most bytes that a step reads, if it does not return all of them. */
const MAX_READ_BYTES = 4 * MAX_STEP_BYTES;
/** Tells the script to cut no body. */
const WHOLE = -1;

const LEVELS = { high: 0, normal: 1, low: 2 } as const;

/** A stored job's text, and the `AT` of its ref. See `format/refs.ts`. */
type FoundJob = readonly [text: string, at: string, ...unknown[]];

/** A job that a list has found. Only a page has its index in the state, and its stamp. See `pages.ts`. */
export type ListedJob = readonly [text: string, at: string, index: number, stamp: string];

/** A list begins behind this many jobs, or behind the dead letter with this number. */
export interface ListStart {
  readonly index?: number;
  readonly deadNumber?: number;
}

/** See `PEEK`. */
type StepReply = [string, string[], number, number, number, string | 0, string | 0, (number | string)[]?];

/**
 * Lists jobs. A step sees a limited number of jobs and a reply holds `maxBytes`, so this may take several
 * requests.
 */
export async function listJobs(
  run: ScriptCaller,
  state: JobState,
  limit: number,
  options: PeekOptions,
  maxBytes: number,
  { index: start = 0, deadNumber = 0 }: ListStart = {},
): Promise<ListedJob[]> {
  const { withBodies = true, bodyBytes, newestFirst = false, search = "", isKey = false } = options;
  // An escaped byte is stored as three, and base64 can be cut after every fourth.
  const kept = withBodies ? (bodyBytes === undefined ? WHOLE : 4 * bodyBytes) : 0;
  const wanted = JSON.stringify((isKey ? search : lowerCase(search)).toWellFormed());
  const most = Math.min(Math.floor(limit), MAX_PEEKED);
  const isPage = options.after !== undefined;
  // Jobs move forward between two steps, as others are claimed or come due. So these read the last ones again.
  const rereads = isKey || (isPage && state !== "dead") || (state === "delayed" && !search);
  // Keyed by record, so that a job that is read twice counts once.
  // Dropping repeats afterwards would shorten the list, and the caller would take that for the end.
  const found = new Map<string, ListedJob>();
  /** The most jobs that the next step finds again. */
  let repeats = 0;
  /**
   * The number of the last dead letter that was read. Others may delete any before it, so steps count from
   * it.
   */
  let reached = deadNumber;
  let [skipped, stride, left, lastBytes, scale] = [start, 0, 1, 0, isKey ? KEY_SEARCH_SCALE : 1];
  while (left > 0 && found.size < most) {
    if (reached > 0) skipped = 0;
    const missing = most - found.size + repeats;
    const listedBytes = kept === WHOLE ? maxBytes : MAX_READ_BYTES;
    const readBytes = Math.min(search ? scale * SEARCH.bytesPerStep : listedBytes, MAX_READ_BYTES);
    const argsOf = (before: number): string[] =>
      [
        state,
        missing,
        skipped + before,
        reached,
        readBytes,
        kept,
        newestFirst,
        wanted,
        isKey,
        options.withoutPaced,
        before === 0,
        skipped + before === start,
        isPage,
      ].map(String);
    const useful = search ? scale * SEARCH.steps : Math.ceil(missing / stride);
    // The steps share the reply, and their jobs may be somewhat larger than the last ones.
    const steps = stepsFor(left, stride, argsOf, Math.min(useful, (0.8 * maxBytes) / lastBytes, MAX_STEPS));
    for (const args of steps) args.push(String(Math.floor(maxBytes / steps.length)));
    for (const reply of await run.all(PEEK, steps)) {
      const [, records, seen, unseen, bytes, lastSkipped, lastSeen, spots = []] = reply as StepReply;
      // Dead letters have left since the step before, so this one began too far back.
      if (Number(lastSkipped) > reached) break;
      for (let at = 0; at < records.length; at += 2) {
        const text = records[at] as string;
        found.set(text, [text, records[at + 1] as string, Number(spots[at]), String(spots[at + 1])]);
      }
      const passed = Math.ceil(seen * (rereads ? 0.9 : 1));
      repeats = Math.min(seen - passed, records.length / 2);
      reached = Math.max(reached, Number(lastSeen));
      const isAsPlanned = passed === stride;
      [skipped, stride, left, lastBytes] = [skipped + passed, passed, unseen, bytes];
      if (!isAsPlanned) break;
    }
    if (options.inFewRequests) scale *= 2;
  }
  return [...found.values()].slice(0, most);
}

/** Returns the jobs that a script found, in the order in which they would be claimed. */
export function readPeeked(prefix: string, state: JobState, found: readonly FoundJob[]): PeekedJob[] {
  return (state === "held" ? inClaimOrder(found) : found).map(([text, at]) => {
    const ref = refOf(prefix, state, at, state === "dead" ? text.slice(text.indexOf("\n") + 1) : text);
    return { ...readJob(state, text, at), ...(ref && { ref }) };
  });
}

function inClaimOrder(found: readonly FoundJob[]): FoundJob[] {
  return found
    .map((job) => ({ job, ...readRecord(job[0]) }))
    .sort((a, b) => LEVELS[a.priority] - LEVELS[b.priority] || a.place - b.place)
    .map(({ job }) => job);
}

/** Returns a job without its ref. The pending job of a group is delayed, but has no due time. */
export function readJob(state: JobState, text: string, due = ""): PeekedJob {
  switch (state) {
    case "ready":
      return peekedJob(state, readRecord(text));
    case "held": {
      const record = readRecord(text);
      return { ...peekedJob(state, record), attempts: record.attempts + 1 };
    }
    case "delayed":
      return { ...peekedJob(state, readRecord(text)), ...(due !== "" && { dueAt: Number(due) }) };
    case "dead": {
      const { at, reason = "", record } = readEnded(text);
      return { ...peekedJob(state, record), error: reason, diedAt: at };
    }
    case "done": {
      const { at, reason: result, record } = readEnded(text);
      return { ...peekedJob(state, record), doneAt: at, ...(result === undefined ? {} : { result }) };
    }
  }
}

/** Reads a dead letter, `diedAt|error⏎record`, or a finished job, `doneAt|result⏎record`. */
function readEnded(text: string) {
  const bar = text.indexOf("|");
  const end = text.indexOf("\n");
  const json = text.slice(bar + 1, end);
  return {
    at: Number(text.slice(0, bar)),
    reason: json === "" ? undefined : readReason(json),
    record: readRecord(text.slice(end + 1)),
  };
}

function readReason(json: string): string {
  try {
    return String(JSON.parse(json));
  } catch {
    return json;
  }
}

function peekedJob(state: JobState, record: ReadRecord): PeekedJob {
  const { id, attempts, enqueuedAt, priority, key, headers, body, saved, waits } = record;
  return {
    id: id === "" ? "malformed" : id,
    state,
    attempts,
    enqueuedAt,
    priority,
    ...(key === undefined ? {} : { key }),
    headers,
    body,
    ...(saved === undefined ? {} : { saved }),
    ...(waits?.signals && { signals: waits.signals }),
  };
}
