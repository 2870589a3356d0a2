/**
 * Reads the messages that refs point to.
 *
 * @module
 */
import type { JobState } from "../../../src/broker.ts";
import type { JetStreamApi, StoredMessage } from "../connection/jetstream_api.ts";
import { readEnvelope } from "../messages/envelope.ts";
import { type Identity, identifyStored } from "../messages/identity.ts";
import { parseRef, refOf } from "../messages/ref.ts";
import type { NatsQueueState } from "../queue_state.ts";

/** A page ends once its bodies have this many bytes, because a Worker cannot hold a thousand large ones. */
const PAGE_BYTES = 8_000_000;

export interface RefMessage {
  readonly ref: string;
  /** The state in which the job was listed. */
  readonly state: JobState;
  readonly stored: StoredMessage;
  readonly identity: Identity;
}

/** Yields the messages that are still stored, in the order of their refs, page by page. */
export async function* readRefs(
  { names, consumers }: NatsQueueState,
  api: JetStreamApi,
  refs: readonly string[],
): AsyncGenerator<RefMessage[]> {
  const streams = { jobs: names.jobs, dead: names.dead, source: consumers.source?.stream };
  const wanted = refs.flatMap((ref) => {
    const parsed = parseRef(ref);
    const stream = parsed && streams[parsed.streamKind];
    return parsed && stream ? { ...parsed, stream } : [];
  });
  const readers = new Map<string, AsyncGenerator<StoredMessage | undefined, undefined>>();
  for (const [stream, own] of Map.groupBy(wanted, ({ stream }) => stream))
    readers.set(stream, oneByOne(api, stream, own));
  let page: RefMessage[] = [];
  let bytes = 0;
  for (const { ref, state, stream, streamKind } of wanted) {
    const stored = (await readers.get(stream)?.next())?.value;
    if (stored === undefined || refOf(names, stored, state) !== ref) continue;
    const identity = identifyStored(names, stored);
    page.push({
      ref,
      state,
      stored,
      identity: streamKind === "source" ? inSource(identity, stream, stored) : identity,
    });
    bytes += stored.data.length;
    if (bytes < PAGE_BYTES) continue;
    yield page;
    [page, bytes] = [[], 0];
  }
  if (page.length > 0) yield page;
}

async function* oneByOne(
  api: JetStreamApi,
  stream: string,
  wanted: readonly { readonly sequence: number }[],
): AsyncGenerator<StoredMessage | undefined, undefined> {
  const queries = wanted.map(({ sequence }) => ({ seq: sequence }));
  for await (const page of api.pages(stream, queries)) yield* page;
}

/** Returns the identity that a worker gives the message of a source. */
function inSource(identity: Identity, stream: string, { headers, sequence }: StoredMessage): Identity {
  const { id = `${stream}:${sequence}` } = readEnvelope(headers);
  return { ...identity, id, location: { stream, sequence, state: "ready" } };
}
