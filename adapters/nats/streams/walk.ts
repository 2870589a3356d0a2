/**
 * Reads a stream without a consumer. Each request returns one message, and most sequences are deleted. So
 * several lanes read neighbouring ranges at once, and the last one finds where the next page begins. In a long
 * range with few gaps, each sequence gets its own request instead.
 *
 * @module
 */
import { getMessage } from "../connection/batched_requests.ts";
import type { JetStreamApi, StoredMessage } from "../connection/jetstream_api.ts";

const LANE_LENGTH = 8;
const MAX_LANES = 32;
const MAX_PAGE = 1_000;

/**
 * Returns how many messages to read next: first those that the caller wants, and then more each time, because
 * it is searching.
 */
export function nextPageSize(read: number, wanted: number): number {
  return Math.min(MAX_PAGE, read < wanted ? wanted - read : 4 * read);
}

/**
 * Yields the messages whose subjects match, from a sequence on, oldest first. No page is empty.
 *
 * @param wanted after how many messages the caller will probably stop.
 */
export async function* walk(
  api: JetStreamApi,
  stream: string,
  filter: string,
  from = 1,
  wanted = Infinity,
): AsyncGenerator<StoredMessage[]> {
  const next = (seq: number): Promise<StoredMessage | undefined> =>
    getMessage(api, stream, { seq, next_by_subj: filter });
  let first = await next(from);
  if (first === undefined) return;
  // Most callers need only this one.
  yield [first];
  first = await next(first.sequence + 1);
  for (let read = 1, maxLanes = 4; first !== undefined;) {
    const page = [first];
    const start: number = first.sequence + 1;
    const lanes = Math.min(maxLanes, Math.ceil(nextPageSize(read, wanted) / LANE_LENGTH));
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
    read += page.length;
    first = ends.at(-1);
    maxLanes = Math.min(page.length, MAX_LANES);
    if (first === undefined || page.length <= (MAX_LANES * LANE_LENGTH) / 2) continue;
    let seq: number = first.sequence;
    for (let isDense = true; isDense;) {
      // Stops at the stream's end.
      // Otherwise a sequence that gets its message a moment later would be skipped.
      const left = (await api.streamInfo(stream)).state.last_seq + 1 - seq;
      const size = nextPageSize(read, wanted);
      const queries = Array.from({ length: Math.min(left, size) }, (_, at) => ({ seq: seq + at }));
      const before = read;
      for await (const some of api.pages(stream, queries)) {
        const matching = some.filter((one) => one !== undefined).filter((one) => matches(filter, one));
        read += matching.length;
        if (matching.length > 0) yield matching;
      }
      seq += queries.length;
      isDense = read - before > size / 2;
    }
    first = await next(seq);
  }
}

function matches(filter: string, { subject }: StoredMessage): boolean {
  const [wanted, tokens] = [filter.split("."), subject.split(".")];
  const hasLength = wanted.at(-1) === ">" ? tokens.length >= wanted.length : tokens.length === wanted.length;
  return hasLength && wanted.every((token, at) => token === "*" || token === ">" || token === tokens[at]);
}
