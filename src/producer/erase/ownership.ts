/**
 * Finds the jobs that belong to a key: those with the key, the children of its runs, and the alerts about
 * either. Keys are in their stored form.
 *
 * @module
 */
import type { JobState, PeekedJob } from "../../broker.ts";
import { toBytes } from "../../define/body.ts";
import type { FullTarget } from "../../job/control_target.ts";
import { keyMark, marksIn } from "../../job/key_marks.ts";
import { storedId } from "../../names.ts";
import { identityOf, maxListed } from "../job_pages.ts";

/** A state with fewer jobs is read whole. In a larger one, this many show whether the queue gets alerts. */
const FIRST_JOBS = 200;
const TEXT = String.raw`"(?:[^"\\\p{Cc}]|\\["\\])*"`;
/** Matches the start of a `FailedJob`, with the id and the key of the job that has failed. */
const ALERT = new RegExp(String.raw`^\{"queue":${TEXT},"id":(${TEXT})(?:,"key":(${TEXT}))?,"at":\d+,`, "u");
const ALERT_START = { withBodies: true, bodyBytes: 1_000, inAnyOrder: true } as const;

interface OwnedJobs {
  /** Their bodies may be cut. */
  readonly jobs: readonly PeekedJob[];
  /** True if the queue has too many alerts to read them all. */
  readonly isUnsure: boolean;
}

/** Returns the first jobs of a key in one state. Returns fewer than `limit` only if there are no more. */
export async function findOwned(
  target: FullTarget,
  state: JobState,
  key: string,
  limit: number,
): Promise<OwnedJobs> {
  const { queue } = target;
  const first = await queue.peek(state, FIRST_JOBS, ALERT_START);
  let [found, isUnsure] = [first, false];
  if (first.length === FIRST_JOBS) {
    // Each search may read the whole state, so the next one is skipped if the page is already full.
    found = await searchOwned(target, state, key, key, limit);
    if (found.length < limit)
      found = [...found, ...(await searchOwned(target, state, key, keyMark(key), limit))];
    if (found.length < limit && first.some(isAlert)) {
      const alerts = await queue.peek(state, maxListed(target) + 1, ALERT_START);
      [found, isUnsure] = [[...found, ...alerts], alerts.length > maxListed(target)];
    }
  }
  const owned = new Map(found.filter(belongsTo(key)).map((job) => [job.ref ?? identityOf(job), job]));
  return { jobs: [...owned.values()].slice(0, limit), isUnsure };
}

/** A search also finds other jobs whose id, key or error contains the text, so it may have to read more. */
async function searchOwned(
  { queue }: FullTarget,
  state: JobState,
  key: string,
  search: string,
  limit: number,
): Promise<PeekedJob[]> {
  const options = { search, isKey: search === key, withBodies: false, inFewRequests: true, inAnyOrder: true };
  for (let asked = limit; ; asked *= 8) {
    const jobs = await queue.peek(state, asked, options);
    const owned = jobs.filter(belongsTo(key));
    if (owned.length >= limit || jobs.length < asked) return owned;
  }
}

export function belongsTo(key: string): (job: PeekedJob) => boolean {
  const mark = keyMark(key);
  const isOwn = (job: Pick<PeekedJob, "id" | "key"> | undefined): boolean =>
    job !== undefined && (job.key === key || marksIn(job.id).includes(mark));
  return (job) => isOwn(job) || isOwn(subjectOf(job));
}

export function isAlert(job: PeekedJob): boolean {
  return subjectOf(job) !== undefined;
}

/** Returns the job that an alert is about, or undefined if this is no alert. */
function subjectOf({ key, body }: PeekedJob): Pick<PeekedJob, "id" | "key"> | undefined {
  if (key !== undefined) return undefined;
  // The body may be cut within a character, or be no text at all.
  const start = new TextDecoder().decode(toBytes(body.slice(0, ALERT_START.bodyBytes)));
  const [, id, failedKey] = ALERT.exec(start) ?? [];
  if (id === undefined) return undefined;
  return { id: JSON.parse(id), ...(failedKey && { key: storedId(JSON.parse(failedKey)) }) };
}
