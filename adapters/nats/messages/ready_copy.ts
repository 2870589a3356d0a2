/**
 * Copies a parked job to the ready jobs, and discards dead letters.
 *
 * @module
 */

import { type Level, levelOf, priorityOf } from "../../kit/levels.ts";
import { getMessage, publishMessage, removeMessage } from "../connection/batched_requests.ts";
import type { JetStreamApi, StoredMessage } from "../connection/jetstream_api.ts";
import { parseLater } from "../delayed/subjects.ts";
import type { NatsQueueState } from "../queue_state.ts";
import { CLOCK_TAIL, keyOfLine, levelTail, lineTail, type QueueNames, urgentTail } from "../streams/names.ts";
import { type PubAck, type Publication, tryPublish } from "../streams/publish.ts";
import { HEADER, ownHeaders, priorityIn, readEnvelope, savedHeaders, toNats } from "./envelope.ts";
import { locationOf, uidOf } from "./identity.ts";

interface CopyOptions {
  /** Set for a tracked job. */
  readonly turn?: number;
  /** The level of a job that goes to the urgent ones. */
  readonly urgent?: Level | undefined;
  /** The key of a job that goes to its line instead. */
  readonly line?: string | undefined;
}

/** Each copy of a message has the same id, so the server stores only one. */
export function readyCopy(
  names: QueueNames,
  stored: StoredMessage,
  { turn, urgent, line }: CopyOptions = {},
): Publication {
  const { subject, sequence, storedAt } = stored;
  const envelope = readEnvelope(stored.headers);
  const later = parseLater(subject);
  const level = urgent ?? later?.level ?? levelOf(priorityIn(envelope));
  const tail = line ? lineTail(line) : urgent === undefined ? levelTail(level) : urgentTail(level);
  return {
    stream: names.jobs,
    subject: names.subject + tail,
    payload: stored.data,
    headers: toNats([
      [
        HEADER.messageId,
        later ? `due:${sequence}` : keyOfLine(subject) ? `turn:${sequence}:${storedAt}` : redriveId(stored),
      ],
      // Another client may have published it without an id.
      [HEADER.id, envelope.id ?? `seq:${sequence}`],
      [HEADER.uid, uidOf(envelope, sequence, storedAt)],
      [HEADER.enqueuedAt, String(envelope.enqueuedAt ?? storedAt)],
      [HEADER.attempts, String(subject === names.deadSubject ? 0 : envelope.attemptsBefore)],
      ...(turn === undefined ? savedHeaders(envelope.saved) : ([[HEADER.turn, String(turn)]] as const)),
      ...(line ? ([[HEADER.priority, priorityOf(level)]] as const) : []),
      ...(envelope.suspect ? ([[HEADER.suspect, "1"]] as const) : []),
      ...ownHeaders(envelope),
    ]),
  };
}

/** Returns the subject that a copy has. If it was a duplicate, another client may have chosen another time. */
export async function storedSubject(
  api: JetStreamApi,
  { stream, subject }: Publication,
  { sequence, duplicate }: PubAck,
): Promise<string> {
  return (duplicate && (await getMessage(api, stream, { seq: sequence }))?.subject) || subject;
}

/**
 * Replaces the parked message of a plain job by a ready one. Returns false if another client came first.
 *
 * @param sent the server's reply, if the caller has published the copy.
 */
export async function makeReady(
  queue: NatsQueueState,
  api: JetStreamApi,
  stored: StoredMessage,
  sent?: PubAck,
): Promise<boolean> {
  const { subject, sequence } = stored;
  const copy = readyCopy(queue.names, stored);
  const ack = sent ?? (await publishMessage(api, copy));
  queue.stored(copy.subject);
  await queue.adoption.copied(api, stored, ack.sequence);
  await removeMessage(api, locationOf(queue.names, subject, sequence).stream, sequence);
  return !ack.duplicate;
}

/** A discard is `repeated` if another one came first, and `tooLate` if a redrive may have. */
export type Discard = "first" | "repeated" | "tooLate";

/**
 * Removes the dead letter of a plain job.
 *
 * It first publishes an empty message with the id that a redrive would use. The server then drops the copy of
 * any later redrive as a duplicate.
 */
export async function discardDead(
  { names }: NatsQueueState,
  api: JetStreamApi,
  stored: StoredMessage,
): Promise<Discard> {
  const subject = names.subject + CLOCK_TAIL;
  const headers = toNats([
    [HEADER.messageId, redriveId(stored)],
    [HEADER.rollup, "sub"],
  ]);
  // A refusal is ignored, because a full stream refuses redrives too.
  const { acks } = await tryPublish(api.session, api.verb, api.timeoutMs, [
    { stream: names.jobs, subject, payload: "", headers },
  ]);
  const [ack] = acks;
  if (ack === undefined)
    return (await removeMessage(api, names.dead, stored.sequence)) ? "first" : "repeated";
  const earlier = ack.duplicate ? await getMessage(api, names.jobs, { seq: ack.sequence }) : undefined;
  await removeMessage(api, names.dead, stored.sequence);
  if (!ack.duplicate) return "first";
  return earlier?.subject === subject ? "repeated" : "tooLate";
}

function redriveId({ sequence, storedAt }: StoredMessage): string {
  return `redrive:${sequence}:${storedAt}`;
}

/** True if the job's record decides what becomes of this message. */
export function hasTurn({ headers }: StoredMessage): boolean {
  return readEnvelope(headers).turn !== undefined;
}
