/**
 * Tells which job a message belongs to. A job has a new message after each retry, and its id can be used
 * again. So it also has a uid, which all of its messages share.
 *
 * @module
 */
import { hashOf } from "../../kit/core.ts";
import type { StoredMessage } from "../connection/jetstream_api.ts";
import { isPacedSubject, parseLater } from "../delayed/subjects.ts";
import { keyOfLine, type QueueNames } from "../streams/names.ts";
import { type Envelope, readEnvelope } from "./envelope.ts";
import { type PulledJob, storedMs } from "./pulled_job.ts";

/** Separates a uid from the window of a kept id. */
export const BEFORE_WINDOW = "--";

/** Where a message is stored. */
export interface Location {
  readonly stream: string;
  readonly sequence: number;
  /** Consumers deliver only `ready` messages. The others are called parked. */
  readonly state: "ready" | "delayed" | "dead";
  /** Unix milliseconds of the server's clock. */
  readonly dueAt?: number | undefined;
  /** True if it waits for its key's turn. It then counts as a delayed message that is due. */
  readonly isInLine?: true;
  /** True if it has its key's turn, and is delayed for that key's rate. */
  readonly isPaced?: true;
}

export interface Identity extends Pick<Envelope, "key" | "unique"> {
  readonly id: string;
  readonly uid: string;
  /** See {@linkcode Envelope.turn}. */
  readonly turn: number | undefined;
  readonly headers: Readonly<Record<string, string>>;
  readonly location: Location;
}

/** Returns the uid for a name that no other job with this id has. */
export function newUid(name: string, hasOwnId: boolean): string {
  return (hasOwnId ? "o" : "g") + name;
}

/** True if the uid was made for the job with this name in an enqueue. */
export function isUidOf(uid: string, name: string): boolean {
  return uid.startsWith(hashOf(name), 1);
}

/** False if the job's id was generated, so that no later job has it. */
export function hasOwnId(uid: string): boolean {
  return !uid.startsWith("g");
}

/** True if the uid ends with a window. See `ids/kept_ids.ts`. */
export function hasKeptId(uid: string): boolean {
  return uid.includes(BEFORE_WINDOW);
}

/** A job's first message needs no header for it. */
export function uidOf({ uid, hasGeneratedId }: Envelope, sequence: number, storedAt: number): string {
  return uid ?? newUid(`${sequence}-${storedAt}`, !hasGeneratedId);
}

export function locationOf(names: QueueNames, subject: string, sequence: number): Location {
  if (subject === names.deadSubject) return { stream: names.dead, sequence, state: "dead" };
  if (keyOfLine(subject)) return { stream: names.jobs, sequence, state: "delayed", dueAt: 0, isInLine: true };
  const dueAt = parseLater(subject)?.dueAt;
  if (dueAt && isPacedSubject(subject))
    return { stream: names.jobs, sequence, state: "delayed", dueAt, isPaced: true };
  return { stream: names.jobs, sequence, state: dueAt === undefined ? "ready" : "delayed", dueAt };
}

export function isSameLocation(one: Location | undefined, other: Location): boolean {
  return one?.sequence === other.sequence && one.stream === other.stream;
}

/** For a message of the queue's own streams. */
export function identifyStored(names: QueueNames, stored: StoredMessage): Identity {
  const { subject, sequence, storedAt } = stored;
  const envelope = readEnvelope(stored.headers);
  const { id = `seq:${sequence}`, turn, key, unique, headers } = envelope;
  const location = locationOf(names, subject, sequence);
  return { id, uid: uidOf(envelope, sequence, storedAt), turn, key, unique, headers, location };
}

export function deliveredId({ envelope, consumer, info }: PulledJob): string {
  return envelope.id ?? `${consumer.kind === "source" ? info.stream : "seq"}:${info.streamSequence}`;
}

export function identifyDelivered(message: PulledJob): Identity {
  const { envelope, info } = message;
  return {
    id: deliveredId(message),
    uid: uidOf(envelope, info.streamSequence, storedMs(info)),
    turn: envelope.turn,
    key: envelope.key,
    unique: envelope.unique,
    headers: envelope.headers,
    location: { stream: info.stream, sequence: info.streamSequence, state: "ready" },
  };
}
