/**
 * The server's limits for a message: `max_payload` for all of it, and 64 KiB for its headers.
 *
 * @module
 */
import type { NewJob } from "../../../src/broker.ts";
import { byteLength, shownId, TooLargeError } from "../../kit/core.ts";
import type { NatsQueueState } from "../queue_state.ts";
import { asciiJson, HEADER, type HeaderList, headerBytes, ownHeaders } from "./envelope.ts";

/** The server refuses headers of 65,536 bytes. */
const SERVER_HEADER_BYTES = 65_535;
/** The most bytes of a copy's headers, which still lack the turn of the job's record. */
export const MAX_HEADER_BYTES: number = SERVER_HEADER_BYTES - 32;
/** The bytes of a new message that stay free, because the copy for a retry or a dead letter has more headers. */
const MOVE_ROOM = 8_192;
/** The most bytes of the headers that an enqueue adds, without the job's id. */
const ENQUEUE_ROOM = 256;
/** A dead letter keeps at least so many bytes of its error. */
const MIN_ERROR_BYTES = 200;

/**
 * Refuses a new job that would leave no room for the headers of a retry or a dead letter.
 *
 * @param target the job's queue. Of another queue, only the server's limits are known.
 */
export function assertNewJobFits(queue: NatsQueueState, job: NewJob, target: string): void {
  const maxMessageBytes = target === queue.name ? queue.maxMessageBytes : queue.link.maxPayload;
  const bytes = headerBytes(ownHeaders(job)) + 2 * job.id.length + ENQUEUE_ROOM;
  const refusal = refusalOf(job, bytes, SERVER_HEADER_BYTES - MOVE_ROOM, maxMessageBytes);
  if (refusal !== undefined) throw refusal;
}

/** Refuses a job's first message. It may be stored work, so its headers may use all that the server allows. */
export function assertMessageFits(job: NewJob, headers: HeaderList, maxMessageBytes: number): void {
  const refusal = refusalOf(job, headerBytes(headers), SERVER_HEADER_BYTES, maxMessageBytes);
  if (refusal !== undefined) throw refusal;
}

function refusalOf(
  { id, body }: NewJob,
  bytes: number,
  maxHeaderBytes: number,
  maxMessageBytes: number,
): TooLargeError | undefined {
  if (bytes > maxHeaderBytes)
    return new TooLargeError(
      `Cannot enqueue job ${shownId(id)}: its headers take ${bytes} bytes on NATS, and ${maxHeaderBytes} are allowed. Put the data into the body`,
    );
  const room = maxMessageBytes - MOVE_ROOM - bytes;
  // A character has at most three bytes.
  if (body.length * 3 <= room || byteLength(body) <= room) return undefined;
  return new TooLargeError(
    `Cannot enqueue job ${shownId(id)}: with its headers it is larger than max_payload or max_msg_size allow. The limit is ${maxMessageBytes} bytes, less ${MOVE_ROOM} for the headers of a retry or a dead letter. Raise the limit, or store the data elsewhere and enqueue a reference to it`,
  );
}

/**
 * Makes a dead letter's headers fit into the server's limit, by shortening the error. If that is not enough,
 * the job's largest headers are left out, and the error says so. Returns other headers as they are.
 */
export function fitDeadLetter(headers: HeaderList): HeaderList {
  const [, json] = headers.find(([name]) => name === HEADER.error) ?? [];
  if (json === undefined || headerBytes(headers) <= MAX_HEADER_BYTES) return headers;
  const kept = new Set(headers.filter(([name]) => name !== HEADER.error));
  const roomLeft = (): number => MAX_HEADER_BYTES - headerBytes([...kept, [HEADER.error, ""]]);
  const largestLast = headers
    .filter(([name]) => name === HEADER.exact || !/^(eddy|nats)-/i.test(name))
    .sort((a, b) => a.join().length - b.join().length);
  let error: string = JSON.parse(json);
  if (roomLeft() < MIN_ERROR_BYTES) error = `Headers were left out, because NATS allows 64 kB. ${error}`;
  while (roomLeft() < MIN_ERROR_BYTES && largestLast.length > 0)
    kept.delete(largestLast.pop() as HeaderList[number]);
  const characters = [...error];
  for (let excess = asciiJson(error).length - roomLeft(); excess > 0 && characters.length > 0;)
    excess -= asciiJson(characters.pop()).length - 2;
  return [...kept, [HEADER.error, asciiJson(characters.join(""))]];
}
