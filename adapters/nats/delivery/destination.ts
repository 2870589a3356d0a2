/**
 * Where the copy of a job goes after a verdict, and with which headers.
 *
 * @module
 */

import type { Verdict } from "../../../src/broker.ts";
import { BrokerError, byteLength } from "../../kit/core.ts";
import type { JetStreamApi, StoredMessage } from "../connection/jetstream_api.ts";
import { laterTail, PACED } from "../delayed/subjects.ts";
import {
  asciiJson,
  HEADER,
  type HeaderList,
  headerBytes,
  ownHeaders,
  savedHeaders,
} from "../messages/envelope.ts";
import { identifyDelivered, type Location } from "../messages/identity.ts";
import { placeInLevel } from "../messages/pulled_job.ts";
import { fitDeadLetter, MAX_HEADER_BYTES } from "../messages/size_limits.ts";
import type { NatsQueueState } from "../queue_state.ts";
import { levelTail, lineTail, returnedTail } from "../streams/names.ts";
import type { MoveDestination } from "../tracking/record.ts";
import type { HeldDelivery } from "./leases.ts";

/** Space for the headers that a later copy may add, in bytes. */
const LATER_ROOM = 256;

/**
 * @param failures a saved text to send along, if there is room for it.
 * @param turn the turn of the job's record, if it has one.
 * @throws {BrokerError} if the copy is too large. The delivery is then lost.
 */
export function destinationOf(
  queue: NatsQueueState,
  { session, verb }: JetStreamApi,
  held: HeldDelivery,
  verdict: Verdict,
  { failures, turn }: { readonly failures?: string | undefined; readonly turn?: number },
): MoveDestination {
  const { id, enqueuedAt, key } = held.delivery;
  const place = placeFor(queue, held, verdict, turn !== undefined);
  const headers = fitDeadLetter([
    // A killed server may give two deliveries the same count. Without the turn, it would drop the second copy
    // as a duplicate.
    [HEADER.messageId, `move:${nameOf(held)}${turn === undefined ? "" : `:${turn}`}`],
    [HEADER.id, id],
    [HEADER.uid, identifyDelivered(held.message).uid],
    [HEADER.enqueuedAt, String(enqueuedAt)],
    ...ownHeaders({ ...held.message.envelope, key }),
    ...place.headers,
  ]);
  const largest = Math.min(session.maxPayload, queue.maxMessageBytes);
  const bodyBytes = byteLength(held.message.body);
  const bytes = headerBytes(headers) + bodyBytes;
  const hasLargeHeaders = headerBytes(headers) > MAX_HEADER_BYTES;
  if (bytes <= largest && !hasLargeHeaders)
    return { ...place, headers: withFailures(headers, failures, largest - bodyBytes) };
  // Its producer left no space for more headers. Retrying it would block all other verdicts.
  held.isTooLarge = true;
  queue.leases.settled(held, queue.now(), "lost");
  const why = hasLargeHeaders
    ? "with those of a retry, its headers exceed 64 kB. It is delivered again after its lease"
    : `with the headers of a retry or a dead letter it has ${bytes} bytes, but max_payload or max_msg_size allow ${largest}. Raise them. Until then it can only be acked, and is delivered again after its lease`;
  throw new BrokerError("nats", verb, `Cannot ${verb} job ${id}: ${why}`);
}

/** Adds the saved text of a plain job, if the headers then fit into `roomBytes`. */
export function withFailures(
  headers: HeaderList,
  failures: string | undefined,
  roomBytes: number,
): HeaderList {
  const all = [...headers, ...savedHeaders(failures)];
  return headerBytes(all) <= Math.min(MAX_HEADER_BYTES, roomBytes) - LATER_ROOM ? all : headers;
}

function placeFor(
  queue: NatsQueueState,
  { delivery, message }: HeldDelivery,
  verdict: Verdict,
  isTracked: boolean,
): MoveDestination {
  const { names, clock } = queue;
  const { priority, attempt, suspect, key } = delivery;
  const { level, kind } = message.consumer;
  const inJobs = (tail: string, ...headers: HeaderList): MoveDestination => ({
    stream: names.jobs,
    subject: names.subject + tail,
    headers,
  });
  const unique = `m${message.info.streamSequence}-${message.info.delivered}-${kind}`;
  switch (verdict.kind) {
    case "release": {
      const { waitsFor, envelope, received } = message;
      const kept: HeaderList = [
        // A takeover for this release may have corrected the count that the delivery was made with.
        [HEADER.attempts, String(envelope.attemptsBefore + received - 1)],
        ...(suspect ? ([[HEADER.suspect, "1"]] as const) : []),
      ];
      if (waitsFor === undefined)
        return inJobs(returnedTail(level), [HEADER.place, placeInLevel(message)], ...kept);
      if (waitsFor === "turn") return inJobs(lineTail(key), [HEADER.priority, priority], ...kept);
      return inJobs(laterTail({ dueAt: waitsFor, level }, PACED + unique, true), ...kept);
    }
    case "dead":
      return {
        stream: names.dead,
        subject: names.deadSubject,
        headers: [
          [HEADER.attempts, String(verdict.attempts ?? attempt)],
          [HEADER.priority, priority],
          [HEADER.error, asciiJson(verdict.error)],
        ],
      };
    case "retry": {
      const attempts = [HEADER.attempts, String(verdict.isFree ? attempt - 1 : attempt)] as const;
      const delayMs = Math.ceil(verdict.delayMs);
      if (!(delayMs > 0) && key !== undefined && !verdict.keepsTurn)
        return inJobs(lineTail(key), attempts, [HEADER.priority, priority]);
      if (!(delayMs > 0)) return inJobs(levelTail(level), attempts);
      const dueAt = clock.latest(queue.now()) + delayMs;
      return inJobs(laterTail({ dueAt, level }, unique, isTracked), attempts, [
        HEADER.delay,
        String(delayMs),
      ]);
    }
    case "ack":
      throw new TypeError("Cannot move a job that is acked");
  }
}

/** Returns where the original of a copy was. Undefined for any other message. */
export function originalLocationOf({
  headers,
}: StoredMessage): Pick<Location, "stream" | "sequence"> | undefined {
  // A stream's name may have colons.
  const [, stream, sequence] = /^move:(.+):(\d+):\d{19}:/.exec(headers?.get(HEADER.messageId) ?? "") ?? [];
  return stream === undefined ? undefined : { stream, sequence: Number(sequence) };
}

/**
 * Returns a name for a delivery, so that the server stores its copy only once. A recreated stream counts from
 * 1 again, so the name also holds the time.
 */
function nameOf({ message: { info } }: HeldDelivery): string {
  return `${info.stream}:${info.streamSequence}:${info.storedNs}:${info.delivered}`;
}
