/**
 * Turns jobs into the parameters of a statement, and rows into jobs. All bodies of a request travel in one
 * `bytea`, and everything else in JSON, because that is what every client can send.
 *
 * @module
 */
import type {
  Delivery,
  JobRef,
  JobState,
  MovedJob,
  NewJob,
  PeekedJob,
  RawBody,
  Signal,
} from "../../src/broker.ts";
import { withoutTakenId } from "../kit/core.ts";
import { type Level, levelOf, priorityOf } from "../kit/levels.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** The column `dedupe_ms` of a job that holds its id only while it waits. */
const UNTIL_STARTED = -1;

/** Returns a time in whole milliseconds that can be added to a Unix time. */
export function wholeMs(ms: number): number {
  return Math.min(Math.ceil(ms), 2 ** 52);
}

/** The bodies of one request. */
export class Bodies {
  readonly #parts: Uint8Array[] = [];
  #size = 0;

  /** Returns jobs as the type `new_job` of the database, with their records. */
  add(jobs: readonly NewJob[], windowMs: number): object[] {
    return jobs.map((job, at) => {
      const { id, body, key, saved, unique } = job;
      const part = typeof body === "string" ? encoder.encode(body) : body;
      const start = this.#size;
      this.#parts.push(part);
      this.#size += part.length;
      let headers: string | undefined;
      for (const _name in job.headers) {
        headers = JSON.stringify(job.headers);
        break;
      }
      return {
        at,
        id,
        level: levelOf(job.priority),
        delay: wholeMs(job.delayMs),
        headers,
        dedupe: job.dedupe ? (unique === undefined ? wholeMs(windowMs) : UNTIL_STARTED) : undefined,
        latest: unique && unique === "latest",
        key,
        saved,
        records: job.records,
        replacesDone: job.replacesDone?.doneAt,
        is_text: typeof body === "string",
        start,
        size: part.length,
      };
    });
  }

  /** The same for jobs that have no caller to answer. `standIn` is used if another key holds a job's id. */
  addFollowUps(jobs: readonly NewJob[], windowMs: number): object[] {
    return this.add(jobs, windowMs).map((row, at) => {
      const job = jobs[at] as NewJob;
      if (!job.dedupe || job.key === undefined) return row;
      return { ...row, standIn: { id: withoutTakenId(job).id, dedupe: wholeMs(windowMs) } };
    });
  }

  bytes(): Uint8Array {
    const [first] = this.#parts;
    if (this.#parts.length === 1 && first !== undefined) return first;
    const all = new Uint8Array(this.#size);
    let at = 0;
    for (const part of this.#parts) {
      all.set(part, at);
      at += part.length;
    }
    return all;
  }
}

/** A job as `sql/claim.ts` selects it. A delivery ends with its signals in the place of `state`. */
type Fields = [
  place: number,
  id: string,
  attempts: number,
  enqueuedAt: number,
  level: Level,
  isText: boolean,
  size: number,
  suspect: boolean,
  headers: string | null,
  key: string | null,
  saved: string | null,
  state: string,
  dueAt: number | null,
  endedAt: number | null,
  error: string | null,
  result: string | null,
  dedupeMs?: number | null,
  signals?: string | null,
  awaited?: string[] | null,
  children?: JobRef[] | null,
];

/**
 * Calls `read` with each job, and with the body that belongs to it. Each column is an array, or null if there
 * are no jobs.
 */
function readAll<T>(
  columns: unknown,
  bodies: Uint8Array | null,
  read: (row: Fields, body: RawBody) => T,
): T[] {
  const all = columns as readonly (readonly unknown[])[] | null;
  let at = 0;
  return (all?.[0] ?? []).map((_, n) => {
    const row = all?.map((column) => column[n]) as Fields;
    const [, , , , , isText, size] = row;
    const part = bodies?.subarray(at, at + size) ?? new Uint8Array();
    at += size;
    return read(row, isText ? decoder.decode(part) : part.slice());
  });
}

function commonFields(row: Fields) {
  const [, id, , enqueuedAt, level, , , , headers, key, saved, , , , , , , signals] = row;
  return {
    id,
    enqueuedAt,
    priority: priorityOf(level),
    headers: headers === null ? {} : (JSON.parse(headers) as Record<string, string>),
    ...(key !== null && { key }),
    ...(saved !== null && { saved }),
    ...(signals && { signals: JSON.parse(signals) as Signal[] }),
  };
}

/** Returns the jobs of a claim in the order in which they run. */
export function readDeliveries(columns: unknown, bodies: Uint8Array | null, leaseId: string): Delivery[] {
  const read = readAll(columns, bodies, (row, body) => {
    const [place, id, attempt, enqueuedAt, level, , , suspect, headers, key, saved, signals] = row;
    // This runs for every job, so it spreads no objects.
    const delivery: { -readonly [Field in keyof Delivery]: Delivery[Field] } = {
      id,
      leaseId,
      token: String(place),
      attempt,
      suspect,
      enqueuedAt,
      body,
      priority: priorityOf(level),
      headers: headers === null ? {} : JSON.parse(headers),
    };
    if (key !== null) delivery.key = key;
    if (saved !== null) delivery.saved = saved;
    if (signals) delivery.signals = JSON.parse(signals);
    return { level, place, delivery };
  });
  read.sort((a, b) => a.level - b.level || a.place - b.place);
  return read.map(({ delivery }) => delivery);
}

/**
 * Returns a job's ref. It has the attempts, because a job keeps its place when a lease ends. It has the
 * enqueue time, because a restored backup can repeat a place.
 */
function refOf([place, , attempts, enqueuedAt, , , , , , , , state]: Fields): string | undefined {
  // A job that waits for its group has no row.
  return place === null || state === "done" ? undefined : `${place}-${state}-${attempts}-${enqueuedAt}`;
}

export function readPeeked(columns: unknown, bodies: Uint8Array | null): PeekedJob[] {
  return readAll(columns, bodies, (row, body) => {
    const [, , attempts, , , , , , , , , state, dueAt, endedAt, error, result] = row;
    const ref = refOf(row);
    return {
      ...commonFields(row),
      ...(ref !== undefined && { ref }),
      state: state as JobState,
      attempts,
      body,
      ...(state === "delayed" && dueAt !== null && { dueAt }),
      ...(state === "dead" && { error: error ?? "", diedAt: endedAt ?? 0 }),
      ...(state === "done" && { doneAt: endedAt ?? 0, ...(result !== null && { result }) }),
    };
  });
}

/** Returns the jobs of a batch. */
export function readMoved(columns: unknown, bodies: Uint8Array | null): MovedJob[] {
  return readAll(columns, bodies, (row, body) => {
    const [, , attempts, , , , , , , , , state, dueAt, endedAt, error, , dedupeMs = null, , names, children] =
      row;
    return {
      ...commonFields(row),
      attempts,
      body,
      dedupe: dedupeMs !== null,
      ...((names || children) && { wait: { names: names ?? [], children: children ?? [] } }),
      ...(dedupeMs === UNTIL_STARTED && { unique: "untilStarted" as const }),
      ...(state === "delayed" && { dueAt: dueAt ?? 0 }),
      ...(state === "dead" && { error: error ?? "", diedAt: endedAt ?? 0 }),
    };
  });
}
