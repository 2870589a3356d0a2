/**
 * Lists and searches jobs by the ids and keys that users gave them.
 *
 * @module
 */
import type { BrokerQueue, JobState, PeekedJob, PeekOptions } from "../broker.ts";
import { escapeId, shownId } from "../names.ts";
import { searchFor, usersSearchFor } from "../util/search.ts";

/** Returns a job with its id and key as the user gave them. Returns the same object if both are plain. */
export function withShownIds(job: PeekedJob): PeekedJob {
  const id = shownId(job.id);
  const key = job.key && shownId(job.key);
  return id === job.id && key === job.key ? job : { ...job, id, ...(key !== undefined && { key }) };
}

/** Calls a queue's `peek`. The search is for the users' ids, and the returned jobs have the stored ones. */
export async function peekJobs(
  peek: NonNullable<BrokerQueue["peek"]>,
  state: JobState,
  limit: number,
  options: PeekOptions,
): Promise<PeekedJob[]> {
  const { search = "", newestFirst = false } = options;
  const isLiteral = searchFor(search);
  const matches = usersSearchFor(search);

  /** The broker also finds "20" in an escaped space or a UUID. This drops such hits, and asks for more. */
  async function find(text: string, most: number, isHit: (job: PeekedJob) => boolean): Promise<PeekedJob[]> {
    for (let asked = most; ; asked *= 8) {
      const jobs = await peek(state, asked, { ...options, search: text });
      const hits = jobs.filter(isHit);
      if (hits.length >= most || jobs.length < asked) return hits.slice(0, most);
    }
  }

  const literal = await find(search, limit, (job) => matches(withShownIds(job)));
  const escaped = escapeId(search);
  if (escaped === search || literal.length >= limit) return literal;
  const encoded = await find(
    escaped,
    limit - literal.length,
    (job) => !isLiteral(job) && matches(withShownIds(job)),
  );
  const all = [...literal, ...encoded];
  if (literal.length === 0 || encoded.length === 0) return all;
  const direction = state === "done" || (state === "dead" && newestFirst) ? -1 : 1;
  return all.sort((a, b) => direction * (timeOf(a) - timeOf(b)));
}

function timeOf(job: PeekedJob): number {
  return job.doneAt ?? job.diedAt ?? job.dueAt ?? job.enqueuedAt;
}
