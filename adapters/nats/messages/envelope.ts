/**
 * Converts between jobs and message headers.
 *
 * A job's headers are plain NATS headers. Values that the protocol would trim are sent as JSON in a header of
 * Eddy's own. A message without Eddy's headers is a job too, so any NATS client can be a producer.
 *
 * @module
 */

import type { Msg, MsgHdrs } from "nats.ws";
import { isHeaderName, isHeaderValue, isJobId, type NewJob, type Priority } from "../../../src/broker.ts";
import { fromBase64, storedId, toBase64 } from "../../kit/core.ts";
import { nats } from "../connection/library.ts";
import { addForeign, type ForeignHeader, percentEncoded } from "./foreign_headers.ts";

/** Eddy's headers, and those of the server that the adapter uses. */
export const HEADER = {
  /** The server drops a second message of the same id within the stream's duplicate_window. */
  messageId: "Nats-Msg-Id",
  /** With `sub`, the server keeps only the newest message of the subject. */
  rollup: "Nats-Rollup",
  id: "Eddy-Id",
  /** See `identity.ts`. */
  uid: "Eddy-Uid",
  turn: "Eddy-Turn",
  key: "Eddy-Key",
  unique: "Eddy-Unique",
  /** The uids of the waiting jobs that this one replaces, separated by spaces. See `ids/unique_ids.ts`. */
  replaces: "Eddy-Replaces",
  /** The failures of a job without a record, as base64. */
  saved: "Eddy-Saved",
  /** The position in an enqueue, which distinguishes a copy of the request from a second job with that id. */
  request: "Eddy-Request",
  /** The attempts that were used before this message, which replaced an earlier one. */
  attempts: "Eddy-Attempts",
  suspect: "Eddy-Suspect",
  /** When the job was enqueued, in Unix milliseconds of the server's clock. */
  enqueuedAt: "Eddy-Enqueued-At",
  /** The place of a released job: when its first message was stored, and under which sequence. */
  place: "Eddy-Place",
  /** The delay of a job in milliseconds, from the time when its message was stored. */
  delay: "Eddy-Delay",
  /** The job's own headers that cannot be sent as they are, as JSON. */
  exact: "Eddy-Headers",
  /** The priority of a dead letter or of a job in a line: `high`, `normal` or `low`. */
  priority: "Eddy-Priority",
  /** The reason of a dead letter, as a JSON string. */
  error: "Eddy-Error",
} as const;

/** A message's headers, in order. */
export type HeaderList = readonly (readonly [name: string, value: string])[];

/** The job's data in a message's headers. */
export interface Envelope extends Pick<NewJob, "key" | "unique"> {
  /** The job's id. Undefined if the message has none, or an invalid one. */
  readonly id: string | undefined;
  readonly hasGeneratedId: boolean;
  readonly uid: string | undefined;
  readonly replaces: string | undefined;
  /** Set if the job is tracked: the turn of its record that this message belongs to. */
  readonly turn: number | undefined;
  readonly saved: string | undefined;
  readonly headers: Readonly<Record<string, string>>;
  /** The names of another program's headers that the job cannot have. */
  readonly omitted: readonly string[];
  readonly attemptsBefore: number;
  readonly suspect: boolean;
  readonly enqueuedAt: number | undefined;
  readonly place: string | undefined;
  readonly delayMs: number | undefined;
  readonly request: string | undefined;
  readonly priority: string | undefined;
  readonly error: string | undefined;
}

const UID = /^[\w-]{1,60}$/;
const LOWER_CASE = /^[a-z0-9_-]+$/;
const decoder = new TextDecoder();

/** Returns headers as the client library sends them. */
export function toNats(list: HeaderList): MsgHdrs {
  return nats.MsgHdrsImpl.fromRecord(Object.fromEntries(list.map(([name, value]) => [name, [value]])));
}

/** Returns the size of headers in a message, in bytes. Names and values are ASCII. */
export function headerBytes(list: HeaderList): number {
  return list.reduce((sum, [name, value]) => sum + name.length + value.length + 4, 12);
}

/** Reads the headers of a stored message. The client library refuses them all if one name is not ASCII. */
export function decodeHeaders(bytes: Uint8Array): MsgHdrs {
  const headers = new nats.MsgHdrsImpl();
  for (const line of decoder.decode(bytes).split("\r\n").slice(1)) {
    const colon = line.indexOf(":");
    if (colon < 0) continue;
    const name = line.slice(0, colon);
    const values = headers.headers.get(name) ?? [];
    values.push(line.slice(colon + 1).trim());
    headers.headers.set(name, values);
  }
  return headers;
}

/** Returns the headers of a delivered message. */
export function headersOf(message: Msg): MsgHdrs | undefined {
  try {
    return message.headers;
  } catch {
    // The library has no public way to the bytes of the headers that it refuses.
    const { _rdata: bytes } = message as Msg & { readonly _rdata?: Uint8Array };
    return bytes && decodeHeaders(bytes.subarray(0, bytes.length - message.data.length));
  }
}

/** Returns the message id for a job's id. The prefix separates it from the ids of requests and moves. */
export function messageIdOfJob(id: string): string {
  return `id:${id}`;
}

/** Returns a job's own headers and options as all of its messages have them. */
export function ownHeaders(
  job: Pick<NewJob, "headers" | "key" | "unique"> & Partial<Pick<Envelope, "replaces">>,
): HeaderList {
  const { headers, key, unique, replaces } = job;
  const list: [string, string][] = [];
  if (key !== undefined) list.push([HEADER.key, key]);
  if (unique !== undefined) list.push([HEADER.unique, unique]);
  if (replaces) list.push([HEADER.replaces, replaces]);
  let exact: Record<string, string> | undefined;
  for (const [name, value] of Object.entries(headers)) {
    if (value === value.trim() && !/[^\t\x20-\x7e]/.test(value)) list.push([name, value]);
    else {
      exact ??= {};
      exact[name] = value;
    }
  }
  if (exact !== undefined) list.push([HEADER.exact, asciiJson(exact)]);
  return list;
}

/**
 * Reads a job's data from a message's headers. Never throws. If a name is repeated, the first header counts.
 */
export function readEnvelope(headers: MsgHdrs | undefined): Envelope {
  const own: Record<string, string> = {};
  const job: Record<string, string> = {};
  const foreign: ForeignHeader[] = [];
  for (const [name, values] of headers ?? []) {
    const [value = ""] = values;
    if (name.startsWith("Eddy-") || name.startsWith("Nats-")) own[name] = value;
    else if (LOWER_CASE.test(name) && isHeaderValue(value) && values.length === 1) job[name] = value;
    else foreign.push([name, values]);
  }
  const exact = own[HEADER.exact];
  if (exact !== undefined) takeExact(job, exact);
  const omitted = foreign.length > 0 ? addForeign(job, foreign) : [];
  const id = [own[HEADER.id] ?? "", idIn(own[HEADER.messageId] ?? "")].find(isJobId);
  if (id === undefined && own[HEADER.messageId]) omitted.push(HEADER.messageId);
  const { [HEADER.uid]: uid, [HEADER.key]: key, [HEADER.unique]: unique } = own;
  const turn = whole(own[HEADER.turn]);
  return {
    id,
    hasGeneratedId: own[HEADER.messageId]?.startsWith("req:") === true,
    uid: uid !== undefined && UID.test(uid) ? uid : undefined,
    replaces: own[HEADER.replaces]?.split(" ").every((one) => UID.test(one))
      ? own[HEADER.replaces]
      : undefined,
    turn,
    key: turn !== undefined && key !== undefined && isJobId(key) ? key : undefined,
    unique: unique === "latest" || unique === "untilStarted" ? unique : undefined,
    saved: savedIn(own[HEADER.saved]),
    headers: job,
    omitted,
    attemptsBefore: whole(own[HEADER.attempts]) ?? 0,
    suspect: own[HEADER.suspect] === "1",
    enqueuedAt: whole(own[HEADER.enqueuedAt]),
    place: own[HEADER.place],
    delayMs: whole(own[HEADER.delay]),
    request: own[HEADER.request],
    priority: own[HEADER.priority],
    error: errorOf(own[HEADER.error]),
  };
}

/** Shows the subject of a source's message in a header. */
export function withSubject(envelope: Envelope, subject: string): Envelope {
  return { ...envelope, headers: { ...envelope.headers, "source-subject": percentEncoded(subject) } };
}

export function savedHeaders(saved: string | undefined): HeaderList {
  return saved === undefined ? [] : [[HEADER.saved, toBase64(new TextEncoder().encode(saved))]];
}

function savedIn(header: string | undefined): string | undefined {
  try {
    return header && decoder.decode(fromBase64(header));
  } catch {
    return undefined;
  }
}

/** Returns the priority of a dead letter or of a job in a line. */
export function priorityIn({ priority }: Envelope): Priority {
  return priority === "high" || priority === "low" ? priority : "normal";
}

/** Returns the job's id if the message id was made from one, else the message id as Eddy stores ids. */
function idIn(messageId: string): string {
  const id = messageId.startsWith("id:") ? messageId.slice(3) : messageId;
  return isJobId(id) ? id : storedId(id);
}

/**
 * Only valid job headers. Otherwise the server would obey a header with one of its own names when the job is
 * moved.
 */
function takeExact(headers: Record<string, string>, json: string): void {
  for (const [name, value] of Object.entries(parsed(json) ?? {})) {
    if (isHeaderName(name) && typeof value === "string" && isHeaderValue(value)) headers[name] = value;
  }
}

function whole(text: string | undefined): number | undefined {
  return text !== undefined && /^\d{1,16}$/.test(text) ? Number(text) : undefined;
}

function errorOf(text: string | undefined): string | undefined {
  if (text === undefined) return undefined;
  const error = parsed(text);
  return typeof error === "string" ? error : undefined;
}

/** Returns a value as a header can carry it: as JSON in ASCII. */
export function asciiJson(value: unknown): string {
  return JSON.stringify(value).replace(
    /[^\x20-\x7e]/g,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

function parsed(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
