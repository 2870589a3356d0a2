/** Converts rows of the tables to jobs and deliveries. */
import type { Delivery, JobState, PeekedJob, Priority, RawBody } from "../../../src/broker.ts";
import { isJobId } from "../../../src/broker.ts";
import { hashOf, lowerCase } from "../../kit/core.ts";
import { priorityOf } from "../../kit/levels.ts";
import type { SqlRow, SqlValue } from "../connection/driver.ts";
import { tokenOf } from "../enqueue/ids.ts";

/** In a Durable Object a pattern may have 50 bytes: two `%`, and 12 characters of up to 4 bytes. */
const PATTERN_CHARACTERS = 12;

/**
 * Returns a body as it is stored: a text as TEXT, bytes as BLOB. A text with a NUL character is stored as
 * bytes, because SQL functions and some drivers end a text there. So is a text with a lone surrogate, because
 * drivers encode it differently.
 */
export function storedBody(body: RawBody): SqlValue {
  if (typeof body !== "string") return body;
  return body.includes("\0") || !body.isWellFormed() ? new TextEncoder().encode(body) : body;
}

export function storedHeaders(headers: Readonly<Record<string, string>>): string {
  for (const _ in headers) return JSON.stringify(headers);
  return "";
}

/** Returns a search as the statements take it: a pattern for its beginning, and the whole text. */
export function wantedOf(search: string, isKey = false): [pattern: string, text: string] {
  const text = lowerCase(search);
  const beginning = [...text].slice(0, PATTERN_CHARACTERS).join("");
  return [`%${beginning.replace(/[%_\\]/g, "\\$&")}%`, isKey ? `\uffff${text}\uffff` : text];
}

/** Returns a held row as a delivery. `broken` says what could not be read. */
export function deliveryOf(row: SqlRow, leaseId: string): Delivery {
  const headers = headersOf(row.headers);
  const id = String(row.id);
  const broken = !isJobId(id)
    ? "its stored id is not 1 to 200 printable ASCII characters without space and |"
    : headers === undefined
      ? "its stored headers are not a JSON object of texts"
      : undefined;
  return {
    id,
    leaseId,
    token: tokenOf(row),
    attempt: Number(row.attempts),
    suspect: row.suspect === 1,
    enqueuedAt: Number(row.enqueued_at),
    headers: headers ?? {},
    body: bodyOf(row.body),
    priority: priorityOfRow(row),
    ...(typeof row.key === "string" ? { key: row.key } : {}),
    ...(typeof row.saved === "string" ? { saved: row.saved } : {}),
    ...(Array.isArray(row.signals) && { signals: row.signals }),
    ...(broken === undefined ? {} : { broken }),
  };
}

/** Returns a row as a job for `peek` and `find`. Its body is read separately. */
export function peekedOf(row: SqlRow, body: unknown, state: JobState): PeekedJob {
  return {
    id: String(row.id),
    ...(state === "done" ? {} : { ref: refOf(row, state) }),
    state,
    attempts: Number(row.attempts),
    enqueuedAt: Number(row.enqueued_at),
    priority: priorityOfRow(row),
    ...(typeof row.key === "string" ? { key: row.key } : {}),
    headers: headersOf(row.headers) ?? {},
    body: bodyOf(body),
    ...(state === "delayed" ? { dueAt: Number(row.due_at) } : {}),
    ...(state === "dead" ? { error: String(row.error ?? ""), diedAt: Number(row.died_at) } : {}),
    ...(state === "done" ? { doneAt: Number(row.done_at) } : {}),
    ...(typeof row.result === "string" ? { result: row.result } : {}),
    ...(typeof row.saved === "string" ? { saved: row.saved } : {}),
    ...(Array.isArray(row.signals) && { signals: row.signals }),
  };
}

/**
 * A retry, a death and a redrive each give a job a new `seq`. The highest `seq` comes again when its row is
 * deleted, so the time and the id tell the next job apart. The id is hashed, as other programs may write any.
 */
export function refOf({ seq, enqueued_at, id }: SqlRow, state: JobState): string {
  return `${seq}-${state}-${enqueued_at}-${hashOf(String(id))}`;
}

/** Other programs may write any number. */
function priorityOfRow({ level }: SqlRow): Priority {
  return level === 0 || level === 2 ? priorityOf(level) : "normal";
}

/** Returns a stored body as it was enqueued. */
export function bodyOf(stored: unknown): RawBody {
  if (typeof stored === "string" || stored instanceof Uint8Array) return stored;
  return stored instanceof ArrayBuffer ? new Uint8Array(stored) : "";
}

export function headersOf(stored: unknown): Readonly<Record<string, string>> | undefined {
  if (stored === "") return {};
  try {
    const parsed: unknown = JSON.parse(String(stored));
    if (typeof parsed !== "object" || parsed === null || Array.isArray(parsed)) return undefined;
    const sound = Object.values(parsed).every((value) => typeof value === "string");
    return sound ? (parsed as Record<string, string>) : undefined;
  } catch {
    return undefined;
  }
}

/** Returns the `seq`s in a column of a lease. */
export function seqsOf(held: unknown): readonly number[] | undefined {
  return typeof held === "string" ? (JSON.parse(held) as number[]) : undefined;
}
