/**
 * Lists the jobs behind a bookmark. That of a dead letter is its number. Other jobs have only an index, which
 * changes as jobs come and go. So their bookmark also has a mark, by which the next page finds the job again.
 * A delayed job's mark is its due time and its place. These sort, so they still work when that job has left.
 *
 * A job that comes due or gets its key's turn joins the end of a ready list, and may pass the bookmark's job.
 * So the mark of any other job is a hash. It covers a stamp, which names the ends of the lists before
 * that job.
 *
 * @module
 */
import type { JobState, PeekedJob, PeekOptions } from "../../../src/broker.ts";
import { hashOf } from "../../kit/core.ts";
import type { ScriptCaller } from "../connection/steps.ts";
import { type ListedJob, listJobs, readPeeked } from "./peek.ts";

interface MarkedJob {
  readonly job: PeekedJob;
  readonly index: number;
  readonly mark: string;
}

type Read = (index: number, limit: number, withBodies?: false) => Promise<MarkedJob[]>;

/** @param maxBytes the most bytes in one reply. */
export async function peekJobs(
  run: ScriptCaller,
  prefix: string,
  state: JobState,
  limit: number,
  options: PeekOptions,
  maxBytes: number,
): Promise<PeekedJob[]> {
  const { after } = options;
  if (after === undefined)
    return readPeeked(prefix, state, await listJobs(run, state, limit, options, maxBytes));
  const [, number = 0, last] = /^(\d{1,15})(?:\.(\w+))?$/.exec(after) ?? [];
  const jobOf = (listed: ListedJob): PeekedJob => readPeeked(prefix, state, [listed])[0] as PeekedJob;
  if (state === "dead") {
    const letters = await listJobs(run, state, limit, options, maxBytes, { deadNumber: Number(number) });
    return letters.map((listed) => ({ ...jobOf(listed), bookmark: listed[1] }));
  }

  const list = (index: number, most: number, withBodies = options.withBodies): Promise<ListedJob[]> =>
    listJobs(run, state, most, { ...options, withBodies }, maxBytes, { index });
  function marked(listed: ListedJob): MarkedJob {
    const [[text, , index, stamp], job] = [listed, jobOf(listed)];
    const mark =
      state === "delayed"
        ? [job.dueAt, Number.parseInt(text, 10) || 0].map((part) => String(part).padStart(16, "0")).join("")
        : hashOf([job.id, job.enqueuedAt, job.attempts, job.dueAt, job.doneAt, stamp].join());
    return { job: { ...job, bookmark: `${index}.${mark}` }, index, mark };
  }
  const read: Read = async (...range) => (await list(...range)).map(marked);
  const wasShown = ({ mark }: MarkedJob): boolean =>
    state === "delayed" ? mark <= `${last}` : mark === last;
  const behind = last === undefined ? undefined : await readBehind(read, Number(number), wasShown, limit);
  if (behind !== undefined) return behind;
  const first = await list(0, limit);
  // Pages list held jobs by their leases. If there is only one page, it can have the order of their claims.
  return state === "held" && first.length < limit
    ? readPeeked(prefix, state, first)
    : first.map((listed) => marked(listed).job);
}

/** Returns the jobs behind the last one that was shown, which had this index. Undefined if it finds none. */
async function readBehind(
  read: Read,
  index: number,
  wasShown: (job: MarkedJob) => boolean,
  limit: number,
): Promise<PeekedJob[] | undefined> {
  async function readAround(from: number, most: number): Promise<PeekedJob[] | undefined> {
    const listed = await read(from, most);
    const start = listed.findLastIndex(wasShown) + 1;
    // Never returns a page that the read has cut short, because the caller would take it for the last one.
    if (start === 0 || (start + limit > most && listed.length === most)) return undefined;
    return listed.slice(start, start + limit).map(({ job }) => job);
  }

  const unmoved = await readAround(index, limit + 1);
  if (unmoved !== undefined) return unmoved;
  for (let reach = limit; ; reach *= 4) {
    const from = Math.max(0, index - reach);
    const moved = (await read(from, index - from + reach + 1, false)).findLast(wasShown);
    // Reads with a margin, because the job has just moved and will probably move again.
    const margin = Math.ceil(limit / 2);
    if (moved !== undefined) return readAround(Math.max(0, moved.index - margin), limit + 1 + 2 * margin);
    if (from === 0) return undefined;
  }
}
