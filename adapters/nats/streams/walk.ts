/**
 * Reads a stream without a consumer. Each request returns one message, and most sequences are deleted. So
 * several lanes read neighbouring ranges at once, and the last one finds where the next page begins.
 *
 * @module
 */
import { getMessage } from "../connection/batched_requests.ts";
import type { JetStreamApi, StoredMessage } from "../connection/jetstream_api.ts";

const LANE_LENGTH = 8;
const MAX_LANES = 32;

/** Yields the messages whose subjects match, from a sequence on, oldest first. No page is empty. */
export async function* walk(
  api: JetStreamApi,
  stream: string,
  filter: string,
  from = 1,
): AsyncGenerator<StoredMessage[]> {
  const next = (seq: number): Promise<StoredMessage | undefined> =>
    getMessage(api, stream, { seq, next_by_subj: filter });
  let first = await next(from);
  if (first === undefined) return;
  // Most callers need only this one.
  yield [first];
  first = await next(first.sequence + 1);
  for (let lanes = 4; first !== undefined; ) {
    const page = [first];
    const start: number = first.sequence + 1;
    const ends = await Promise.all(
      Array.from({ length: lanes }, async (_, lane) => {
        let one = await next(start + lane * LANE_LENGTH);
        while (one !== undefined && one.sequence < start + (lane + 1) * LANE_LENGTH) {
          page.push(one);
          one = await next(one.sequence + 1);
        }
        return one;
      }),
    );
    yield page.sort((a, b) => a.sequence - b.sequence);
    first = ends.at(-1);
    lanes = Math.min(page.length, MAX_LANES);
  }
}
