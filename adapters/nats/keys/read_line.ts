/**
 * Reads a key's line. A request returns the line's next message from a sequence on, and other jobs lie in
 * between. So many requests guess at once where the messages are, and the next ones fill the holes.
 *
 * @module
 */

import { allEnded } from "../../kit/core.ts";
import { getMessage } from "../connection/batched_requests.ts";
import type { JetStreamApi, StoredMessage } from "../connection/jetstream_api.ts";
import { lineTail, type QueueNames } from "../streams/names.ts";

/** The number of requests while the messages' sizes and distances are unknown. */
const FIRST_READS = 8;
/** More guesses at once would mostly return the same messages. */
export const MAX_GUESSES = 40;

/** The line has no message from `seq` on, until `next`. */
interface Reply {
  readonly seq: number;
  readonly next: StoredMessage | undefined;
}

/**
 * Returns up to `count` messages of a key's line from a sequence on. Without a key, reads all lines.
 *
 * @param maxBytes ends the reading once so many bytes of bodies have come.
 */
export async function readLine(
  { jobs, subject }: QueueNames,
  api: JetStreamApi,
  key?: string,
  from = 1,
  count = 1,
  maxBytes = Infinity,
): Promise<StoredMessage[]> {
  const next_by_subj = subject + lineTail(key);
  const replies: Reply[] = [];
  const found: StoredMessage[] = [];
  const gaps: number[] = [];
  let end = from;
  for (let asked = guesses([], from, Math.min(count, FIRST_READS), 1); asked.length > 0;) {
    const asking = asked.map(async (seq) => ({
      seq,
      next: await getMessage(api, jobs, { seq, next_by_subj }),
    }));
    replies.push(...(await allEnded(asking)));
    for (const { seq, next } of replies.sort((a, b) => a.seq - b.seq)) {
      if (next === undefined || seq > end || next.sequence < end) continue;
      found.push(next);
      gaps.push(next.sequence + 1 - end);
      end = next.sequence + 1;
    }
    const usualGap = gaps.sort((a, b) => a - b)[(gaps.length - 1) >> 1] ?? 1;
    const bytes = replies.reduce((sum, { next }) => sum + (next?.data.length ?? 0), 1);
    const fitting = Math.max(0, Math.ceil(((maxBytes - bytes) * replies.length) / bytes));
    asked = guesses(replies, end, count - found.length, usualGap).slice(0, Math.min(MAX_GUESSES, fitting));
  }
  return found.slice(0, count);
}

/** Returns the sequences to ask for, so that the replies probably cover `count` messages from `from` on. */
function guesses(replies: readonly Reply[], from: number, count: number, gap: number): number[] {
  const asked: number[] = [];
  let [at, left] = [from, count];
  for (const { seq, next } of [...replies, { seq: Infinity, next: undefined }]) {
    for (let guess = at; guess < seq && left > 0; guess += gap, left -= 1) asked.push(guess);
    if (next === undefined) break;
    if (next.sequence >= at) [at, left] = [next.sequence + 1, left - 1];
  }
  return asked;
}
