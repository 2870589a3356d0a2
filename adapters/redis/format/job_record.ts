/**
 * Turns jobs into the records that Redis stores, and back. See `scripts/storage/job_record.ts`.
 *
 * @module
 */

import { isJobId, type NewJob, type Priority, type RawBody } from "../../../src/broker.ts";
import { fromBase64, toBase64 } from "../../kit/core.ts";
import { type RedisWaits, readWaits, writeWaits } from "./waits.ts";

const PRIORITIES: readonly Priority[] = ["high", "normal", "low"];
const NO_HEADERS: Readonly<Record<string, string>> = Object.freeze({});

export interface ReadRecord {
  /** The job's position in the queue. */
  readonly place: number;
  readonly enqueuedAt: number;
  /** The number of finished attempts. */
  readonly attempts: number;
  readonly suspect: boolean;
  readonly priority: Priority;
  /** Empty if the record is malformed. */
  readonly id: string;
  readonly key: string | undefined;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: RawBody;
  /** The text that was last saved with the job. */
  readonly saved: string | undefined;
  readonly waits: RedisWaits | undefined;
  /** True if the caller chose the id, so that it keeps other jobs out until this one has ended. */
  readonly holdsId: boolean;
  /** Why the job cannot run, if its record is malformed. */
  readonly broken: string | undefined;
}

/** Returns a new job's record, without its place and time: Redis adds them. */
export function newRecord(job: NewJob & RedisWaits): string {
  const level = PRIORITIES.indexOf(job.priority);
  let encoding = "t";
  let body: string | undefined;
  // Half of a surrogate pair cannot be stored as UTF-8, so it is replaced, as any encoder would do.
  if (typeof job.body === "string") body = job.body.toWellFormed();
  else body = asText(job.body);
  if (body === undefined) {
    encoding = "b";
    body = toBase64(job.body as Uint8Array);
  }
  let headers = "";
  for (const _name in job.headers) {
    headers = JSON.stringify(job.headers);
    break;
  }
  if (job.key !== undefined) headers = `=${job.key}|${headers}`;
  if (job.dedupe) headers = `${job.unique === undefined ? " " : "~"}${headers || "{}"}`;
  const waits = (job.wait ?? job.signals) ? writeWaits(job) : "";
  const saved = job.saved === undefined ? "" : `\t${JSON.stringify(job.saved)}`;
  return `0|0|${level}|${encoding}|${job.id}|${headers}${waits}${saved}\n${body}`;
}

/**
 * Reads a record. Never throws: if the record is malformed, `broken` says why and `body` is the whole record.
 */
export function readRecord(record: string): ReadRecord {
  // Split by hand, because claims read many records: `place|enqueuedAt|attempts|0|1|t|id|headers⏎body`
  const a = record.indexOf("|");
  const b = record.indexOf("|", a + 1);
  const c = record.indexOf("|", b + 1);
  const d = record.indexOf("|", c + 7);
  const end = record.indexOf("\n", d + 1);
  const place = readDigits(record, 0, a);
  const enqueuedAt = readDigits(record, a + 1, b);
  const attempts = readDigits(record, b + 1, c);
  const priority = PRIORITIES[record.charCodeAt(c + 3) - 48];
  const id = record.slice(c + 7, d);
  const fits =
    place >= 0 &&
    enqueuedAt >= 0 &&
    attempts >= 0 &&
    d > c + 7 &&
    end > d &&
    record[c + 2] === "|" &&
    record[c + 4] === "|" &&
    record[c + 6] === "|";
  if (!fits || priority === undefined || !isJobId(id)) return malformed(record);
  const encoding = record[c + 5] as string;
  let headers = NO_HEADERS;
  let body: RawBody = record.slice(end + 1);
  let key: string | undefined;
  let saved: string | undefined;
  let waits: RedisWaits | undefined;
  let broken: string | undefined;
  if (encoding !== "t" || end > d + 1) {
    try {
      const marks = /^[ ~]?(?:[=>]([^|]+)\|)?/.exec(record.slice(d + 1, end)) as RegExpExecArray;
      key = marks[1];
      const line = record.slice(d + 1 + marks[0].length, end);
      const tab = line.indexOf("\t");
      const front = tab < 0 ? line : line.slice(0, tab);
      const waitsAt = front.indexOf("\r");
      if (waitsAt >= 0) waits = readWaits(front.slice(waitsAt));
      const json = waitsAt < 0 ? front : front.slice(0, waitsAt);
      if (json !== "") headers = readHeaders(json);
      if (tab >= 0) saved = readText(line.slice(tab + 1));
      body = decode(encoding, body);
      if (encoding === "T" || encoding === "X") broken = "the job was stored in a form that Eddy cannot read";
    } catch {
      headers = NO_HEADERS;
      broken = "the stored headers or body cannot be decoded";
    }
  }
  const suspect = record.charCodeAt(c + 1) === 49;
  const holdsId = record.charCodeAt(d + 1) === 32;
  return {
    place,
    enqueuedAt,
    attempts,
    suspect,
    priority,
    id,
    key,
    headers,
    body,
    saved,
    waits,
    holdsId,
    broken,
  };
}

/** Returns the number at this position, or -1 if there is none. */
function readDigits(text: string, from: number, to: number): number {
  if (to <= from) return -1;
  let value = 0;
  for (let at = from; at < to; at++) {
    const digit = text.charCodeAt(at) - 48;
    if (!(digit >= 0 && digit <= 9)) return -1;
    value = value * 10 + digit;
  }
  return value;
}

function readHeaders(json: string): Record<string, string> {
  const parsed: unknown = JSON.parse(json);
  if (typeof parsed !== "object" || parsed === null || Array.isArray(parsed)) throw new Error("no headers");
  return parsed as Record<string, string>;
}

/** @throws {Error} if it is not the JSON of a text. */
function readText(json: string): string {
  const parsed: unknown = JSON.parse(json);
  if (typeof parsed !== "string") throw new Error("no text");
  return parsed;
}

function malformed(record: string): ReadRecord {
  return {
    place: 0,
    enqueuedAt: 0,
    attempts: 0,
    suspect: false,
    priority: "normal",
    id: "",
    key: undefined,
    headers: NO_HEADERS,
    body: record,
    saved: undefined,
    waits: undefined,
    holdsId: false,
    broken: "the stored record is malformed",
  };
}

function decode(encoding: string, text: string): RawBody {
  switch (encoding) {
    case "t":
    case "T":
      return text;
    case "b":
      return fromBase64(text);
    case "x":
    case "X":
      return fromEscaped(text);
  }
  throw new Error("unknown encoding");
}

const strictDecoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Returns the text that these bytes encode, or `undefined` if they are not UTF-8. */
function asText(bytes: Uint8Array): string | undefined {
  try {
    return strictDecoder.decode(bytes);
  } catch {
    return undefined;
  }
}

/** Decodes the scripts' escaped bytes: `%hh` stands for `%` and for every byte above 127. */
export function fromEscaped(text: string): Uint8Array {
  const bytes = new Uint8Array(text.length);
  let length = 0;
  for (let at = 0; at < text.length; at++) {
    const isEscape = text[at] === "%";
    bytes[length++] = isEscape ? Number.parseInt(text.slice(at + 1, at + 3), 16) : text.charCodeAt(at);
    if (isEscape) at += 2;
  }
  return bytes.slice(0, length);
}
