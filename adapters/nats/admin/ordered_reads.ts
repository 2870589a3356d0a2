/**
 * Reads a part of a stream in an order that the server does not offer: by due time, or newest first.
 *
 * @module
 */
import type { Level } from "../../kit/levels.ts";
import { getMessage } from "../connection/batched_requests.ts";
import type { JetStreamApi, StoredMessage } from "../connection/jetstream_api.ts";
import { digitsOf, parseLater, periodTails } from "../delayed/subjects.ts";
import type { QueueNames } from "../streams/names.ts";
import { walk } from "../streams/walk.ts";

const LANE_LENGTH = 8;
const MAX_LANES = 32;

/** Jobs with the same due time are in the order of their sequences. */
export interface Position {
  readonly dueAt: number;
  readonly sequence: number;
}

/** Returns how many messages to read next. */
type Wanted = () => number;

export function positionOf({ subject, sequence }: StoredMessage): Position {
  return { dueAt: dueAtOf(subject), sequence };
}

/** Yields the delayed jobs with sorted subjects that follow a position, and are due by `until`. */
export async function* byDueTime(
  api: JetStreamApi,
  { jobs, subject }: QueueNames,
  after: Position,
  wanted: Wanted,
  { level, until = Infinity }: { readonly level?: Level; readonly until?: number } = {},
): AsyncGenerator<StoredMessage[]> {
  const filterOf = (digits: readonly string[]): string =>
    subject + periodTails(digits, level === undefined ? {} : { level });
  for (let { dueAt, sequence } = after; dueAt <= until; sequence = 0) {
    // Thousands may share a due time, and the server cannot list only the middle of their subjects.
    if (sequence < Infinity) yield* walk(api, jobs, filterOf(digitsOf(dueAt)), sequence + 1, wanted());
    const filters = periodsAfter(dueAt).map(filterOf);
    const counts = await Promise.all(filters.map((filter) => api.countSubjects(jobs, filter)));
    let cutAt: number | undefined;
    for (const [at, filter] of filters.entries()) {
      if (!counts[at]) continue;
      const { subjects, isCut } = await api.lastSubjects(jobs, filter, wanted(), counts[at]);
      if (isCut) cutAt = dueAtOf(subjects[0] ?? "");
      const whole = subjects.filter((one) => dueAtOf(one) <= until && dueAtOf(one) !== cutAt);
      yield* inOrder(api, jobs, whole.reverse());
      if (isCut) break;
    }
    if (cutAt === undefined) return;
    dueAt = cutAt;
  }
}

/** Returns the first digits of the periods that cover all times after this one, earliest first. */
function periodsAfter(time: number): string[][] {
  return digitsOf(time)
    .flatMap((digit, at, digits) =>
      ["0", "1", "2"].filter((one) => one < digit).map((one) => [...digits.slice(0, at), one]),
    )
    .reverse();
}

/** @param subjects earliest first. */
async function* inOrder(
  api: JetStreamApi,
  stream: string,
  subjects: readonly string[],
): AsyncGenerator<StoredMessage[]> {
  const queries = subjects.map((one) => ({ last_by_subj: one }));
  let [read, kept] = [0, [] as StoredMessage[]];
  for await (const page of api.pages(stream, queries)) {
    read += page.length;
    const stored = [...kept, ...page.filter((one) => one !== undefined)];
    stored.sort((a, b) => dueAtOf(a.subject) - dueAtOf(b.subject) || a.sequence - b.sequence);
    // Holds back the jobs that share the next page's due time, because that page may have a lower sequence.
    const nextAt = dueAtOf(subjects[read] ?? "");
    kept = stored.filter((one) => dueAtOf(one.subject) === nextAt);
    yield stored.slice(0, stored.length - kept.length);
  }
}

function dueAtOf(subject: string): number {
  return parseLater(subject)?.dueAt ?? 0;
}

/**
 * Yields the matching messages before a sequence, newest first. The server only searches forward. So this
 * reads one span after another, and adapts their length to the gaps between the messages.
 */
export async function* newestFirst(
  api: JetStreamApi,
  stream: string,
  filter: string,
  before: number,
  wanted: Wanted,
): AsyncGenerator<StoredMessage[]> {
  const next = (seq: number): Promise<StoredMessage | undefined> =>
    getMessage(api, stream, { seq, next_by_subj: filter });
  /** Returns the sequence after the last message before `high`. There is one at `low`. */
  async function endOfMessages(low: number, high: number): Promise<number> {
    if (high - low <= 1) return high;
    const middle = Math.floor((low + high) / 2);
    const sequence = (await next(middle))?.sequence ?? high;
    return sequence < high ? endOfMessages(sequence, high) : endOfMessages(low, middle);
  }
  const [oldest, { state }] = await Promise.all([next(1), api.streamInfo(stream)]);
  if (oldest === undefined) return;
  for (let end = Math.min(before, state.last_seq + 1), span = wanted(); end > oldest.sequence;) {
    const [from, size] = [Math.max(oldest.sequence, end - span), Math.max(wanted(), LANE_LENGTH)];
    const lanes = Math.min(MAX_LANES, Math.ceil(size / LANE_LENGTH));
    const borderOf = (lane: number): number => from + Math.ceil((lane * (end - from)) / lanes);
    const page: StoredMessage[] = [];
    const isTooFull = (): boolean => page.length > 2 * size;
    const reading = Array.from({ length: lanes }, async (_, lane) => {
      for (let seq = borderOf(lane); seq < borderOf(lane + 1) && !isTooFull();) {
        const one = await next(seq);
        if (one === undefined || one.sequence >= borderOf(lane + 1)) return;
        page.push(one);
        seq = one.sequence + 1;
      }
    });
    await Promise.all(reading);
    if (isTooFull()) {
      span = Math.ceil(span / 4);
      continue;
    }
    yield page.sort((a, b) => b.sequence - a.sequence);
    // Skips a gap by bisection. A span that grew to cross it would be far too long for the older messages.
    end = page.length > 0 ? from : await endOfMessages(oldest.sequence, from);
    if (page.length > 0) span = Math.ceil(span * Math.min(2, wanted() / page.length));
  }
}
