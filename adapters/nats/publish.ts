/**
 * Publishing to a stream: every message is known to be stored before anything relies on it.
 *
 * @module
 */
import type { Msg } from "nats.ws";
import { asError, BrokerError } from "../kit/core.ts";
import { JetStreamApi, JetStreamError, STREAM_NOT_FOUND, StreamGoneError } from "./api.ts";
import type { NatsSession, OutgoingRequest } from "./session.ts";
import { sleepFor } from "./sleep.ts";

/** A message for a stream. */
export interface Publication extends OutgoingRequest {
  readonly stream: string;
}

/** A stored message. */
export interface PubAck {
  readonly sequence: number;
  /** True if the stream had a message of this id already, and kept that one only. */
  readonly duplicate: boolean;
  /** True if it was not stored, because its subject did not have the expected sequence. */
  readonly isConflict?: true;
}

interface Published {
  /** One entry per message. Undefined if it was not stored. */
  readonly acks: readonly (PubAck | undefined)[];
  /** The reason why the first of those was not stored. */
  readonly failure: Error | undefined;
}

/** The server's texts for a stream or a store that is full. */
const FULL =
  /^(maximum (messages|bytes) exceeded|maximum messages per subject exceeded|insufficient (storage )?resources|resource limits exceeded)/;

export class StreamFullError extends BrokerError {}

/** The server's error code for a message whose first copy is not committed yet. */
const DUPLICATE_IN_PROCESS = 10158;
/** The server's error codes for a subject that has another sequence, or another write in flight. */
const CONFLICTS: ReadonlySet<number | undefined> = new Set([10071, 10164]);

/** The first pause before a message is published again, in milliseconds. It doubles. */
const FIRST_PAUSE_MS = 10;
const LONGEST_PAUSE_MS = 250;

/**
 * Publishes several messages at once and returns the result of each.
 *
 * In a cluster, the server does not know if a message is stored while its first copy is not committed. Such a
 * message is published again with the same id until the result is known.
 *
 * @throws {BrokerError} if a response is missing after `timeoutMs`, or the connection dies.
 */
export async function tryPublish(
  session: NatsSession,
  verb: string,
  timeoutMs: number,
  messages: readonly Publication[],
): Promise<Published> {
  const until = session.now() + timeoutMs;
  const acks = new Array<PubAck | undefined>(messages.length);
  let failure: Error | undefined;
  let open = messages.map((_, at) => at);
  for (let pauseMs = FIRST_PAUSE_MS; ; pauseMs = Math.min(LONGEST_PAUSE_MS, 2 * pauseMs)) {
    const sent = open.map((at) => messages[at] as Publication);
    const replies = await session.call(verb, until - session.now(), sent, session.isClustered);
    const unheard = new Set<string>();
    open = open.filter((at, index) => {
      const { stream } = messages[at] as Publication;
      const answer = readAnswer(verb, replies[index], stream);
      if (answer === "unheard") unheard.add(stream);
      if (answer === "unheard" || answer === "unknown") return true;
      if (answer instanceof Error) failure ??= answer;
      else acks[at] = answer;
      return false;
    });
    for (const stream of unheard) {
      const reason = await whyUnheard(session, verb, until - session.now(), stream);
      if (reason === undefined) continue;
      failure ??= reason;
      open = open.filter((at) => messages[at]?.stream !== stream);
    }
    if (open.length === 0) return { acks, failure };
    if (session.now() + pauseMs >= until) {
      failure ??= notCommitted(verb, messages[open[0] as number] as Publication, timeoutMs);
      return { acks, failure };
    }
    await sleepFor(pauseMs);
  }
}

/**
 * Publishes several messages at once. Resolves when all are stored.
 *
 * @throws {BrokerError} if one is not stored, or its result is unknown.
 */
export async function publish(
  session: NatsSession,
  verb: string,
  timeoutMs: number,
  messages: readonly Publication[],
): Promise<void> {
  const { failure } = await tryPublish(session, verb, timeoutMs, messages);
  if (failure !== undefined) throw failure;
}

/**
 * Finds out why no stream took a message. In a cluster, waits for the stream's leader.
 *
 * @returns `undefined` if the stream has a leader, so the message can be published again.
 */
async function whyUnheard(
  session: NatsSession,
  verb: string,
  timeoutMs: number,
  stream: string,
): Promise<Error | undefined> {
  // nats-server 2.9 describes a stream that another client is creating, before the stream takes messages.
  const mayBeNew = verb === "open" && session.isOlderThan("2.10");
  if (!session.isClustered && !mayBeNew) return new StreamGoneError(verb, stream);
  try {
    await new JetStreamApi(session, verb, timeoutMs).streamInfo(stream);
    return undefined;
  } catch (error) {
    const isGone = error instanceof JetStreamError && error.errCode === STREAM_NOT_FOUND;
    return isGone ? new StreamGoneError(verb, stream) : asError(error);
  }
}

interface PubAckBody {
  readonly seq?: number;
  readonly duplicate?: boolean;
  readonly error?: { readonly err_code?: number; readonly description?: string };
}

/**
 * Reads a stream's response. `unheard` means that no stream got the message, `unknown` that it may be stored
 * or not.
 */
function readAnswer(
  verb: string,
  reply: Msg | undefined,
  stream: string,
): PubAck | Error | "unheard" | "unknown" {
  if (reply === undefined) return "unheard";
  const { seq = 0, duplicate = false, error } = reply.json<PubAckBody>();
  if (error === undefined) {
    // nats-server 2.10 responds like this for a message that is not committed yet, and may never be. Later
    // versions return an error.
    return seq === 0 && duplicate ? "unknown" : { sequence: seq, duplicate };
  }
  if (error.err_code === DUPLICATE_IN_PROCESS) return "unknown";
  if (CONFLICTS.has(error.err_code)) return { sequence: 0, duplicate: false, isConflict: true };
  const { description = "without a reason" } = error;
  const fix = FULL.test(description)
    ? ". It is full. Raise the limit of the stream or the server, or remove jobs"
    : "";
  const why = `the stream ${stream} refused the message: ${description.slice(0, 200)}${fix}`;
  return new (fix ? StreamFullError : BrokerError)("nats", verb, `Cannot ${verb}: ${why}`);
}

function notCommitted(verb: string, { stream }: Publication, timeoutMs: number): BrokerError {
  const text = `Cannot ${verb}: the stream ${stream} did not commit a message within ${Math.round(timeoutMs)} ms, so it may or may not be stored. Check that most of the stream's servers are up`;
  return new BrokerError("nats", verb, text);
}
