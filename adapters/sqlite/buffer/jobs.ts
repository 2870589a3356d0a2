/**
 * Buffers ready and held jobs without a key, while they are few and small.
 *
 * @module
 */

import { fromBase64, toBase64 } from "../../kit/core.ts";
import type { SqlRow, SqlValue } from "../connection/driver.ts";
import { bodyOf as storedBodyOf } from "../tables/rows.ts";
import type { Statements } from "../tables/statements.ts";
import { ADDS, DELETES, JOBS, NOTHING_BUFFERED, type Using } from "../tables/uses.ts";
import type { BufferedJob } from "./contents.ts";
import type { JobCounts } from "./counts.ts";
import type { BufferPart, Rows, StatementName } from "./part.ts";
import type { BufferRow } from "./row.ts";

/** The parameters of the statement `addJob`. */
type NewRow = [
  queue: number,
  state: string,
  level: number,
  enqueuedAt: number,
  dueAt: number | null,
  id: string,
  headers: string,
  body: string | Uint8Array,
  dedupeMs: number | null,
  saved: string | null,
  key: string | null,
  turn: number | null,
];

type Unbuffered = Omit<BufferedJob, "seq" | "state" | "body" | "isBase64"> & { body: string | Uint8Array };

type Text = string | null;
/** The first parameters of `keepDone` and of `retryLater`. */
type Done = [until: number, now: number, saved: Text, added: Text, result: Text, knownUntil: number | null];
type Retry = [
  free: number,
  error: Text,
  dueAt: number,
  retryAt: number,
  saved: Text,
  added: Text,
  mailbox: number | null,
];

/** The columns that `eddy_jobs` and `eddy_done` share. */
const SHARED = "level, attempts, enqueued_at, id, headers, saved, body";
const SHARED_VALUES = "?, ?, ?, ?, ?, ?, ?";

const MAX_JOBS = 128;
const MAX_CHARACTERS = 64_000;
/** Leaves `seq`s free for jobs that the application inserts with SQL of its own. */
const SEQ_GAP = 100_000;

const encoder = new TextEncoder();

export function bufferedJobs(row: BufferRow, table: Statements, counts: JobCounts, using: Using): BufferPart {
  const insert = using(JOBS | ADDS)(
    `INSERT INTO eddy_jobs (queue, state, seq, dedupe_ms, ${SHARED}, error, due_at, retry_at, mailbox)
      VALUES (?, ?, ?, ?, ${SHARED_VALUES}, ?, ?, ?, ?)`,
  );
  const keep = using(NOTHING_BUFFERED)(
    `INSERT OR REPLACE INTO eddy_done (queue, until, done_at, result, known_until, ${SHARED}, place)
      VALUES (?, ?, ?, ?, ?, ${SHARED_VALUES},
        (SELECT coalesce(max(place), 0) + 1 FROM eddy_done WHERE queue = ?))
      RETURNING place`,
  );
  const smallJob = using(JOBS)(
    `SELECT queue, dedupe_ms, error, mailbox, ${SHARED} FROM eddy_jobs WHERE seq = ?
      AND key IS NULL AND urgent IS NULL AND length(body) + coalesce(length(saved), 0) <= ${MAX_CHARACTERS}`,
  );
  const remove = using(JOBS | DELETES)("DELETE FROM eddy_jobs WHERE seq = ?");
  const jobs = () => row.read().jobs;
  const jobAt = (seq: unknown) => jobs().find((job) => job.seq === seq);
  const ready = (queue: number, level?: number) =>
    jobs().filter(
      (job) => job.queue === queue && job.state === "ready" && job.level === (level ?? job.level),
    );
  const withId = (queue: number, id: string) => jobs().filter((job) => job.queue === queue && job.id === id);
  const hasRoom = (characters: number) =>
    jobs().reduce((sum, job) => sum + lengthOf(job), characters) <= MAX_CHARACTERS;

  /** Returns a job's row with the bytes that it adds to a claim. */
  function measured(job: BufferedJob): SqlRow {
    const bytes = bytesIn(bodyOf(job)) + bytesIn(job.saved ?? "") + table.mailboxes.charactersOf(job);
    return { ...job, bytes };
  }

  function store(job: BufferedJob, dueAt: number | null = null, retryAt: number | null = null): void {
    const { queue, state, seq, dedupe_ms, error = null, mailbox = null } = job;
    insert.run(queue, state, seq, dedupe_ms, ...valuesOf(job), error, dueAt, retryAt, mailbox);
  }

  function spill(): void {
    if (jobs().length === 0) return;
    for (const job of row.edit().jobs.splice(0)) store(job);
  }

  /** Puts a ready job behind all others. Returns undefined if it belongs in the table. */
  function push(job: Unbuffered): BufferedJob | undefined {
    // Behind a backlog a job would stay for long, and be written again with each transaction.
    if (counts.of(job.queue).ready > 0 || jobs().length >= MAX_JOBS || !hasRoom(lengthOf(job))) return;
    const seq = (jobs().at(-1)?.seq ?? Number(table.lastSeq.get()?.seq) + SEQ_GAP) + 1;
    const { body } = job;
    const isBase64 = typeof body !== "string";
    row.edit().jobs.push({ ...job, seq, state: "ready", body: isBase64 ? toBase64(body) : body, isBase64 });
    return jobs().at(-1);
  }

  function addJob(...params: NewRow): void {
    const [queue, state, level, enqueued_at, , id, headers, body, dedupe_ms, saved, key] = params;
    const job = { queue, level, attempts: 0, enqueued_at, id, headers, body, dedupe_ms, saved };
    if (state === "ready" && key === null && push(job)) return;
    spill();
    table.addJob.run(...params);
  }

  /** Takes a delayed job back into the buffer. That writes one row, and an update with its indexes three. */
  function becomeReady(seq: number): Rows {
    const stored = smallJob.get(seq);
    const job = stored && push({ ...stored, body: storedBodyOf(stored.body) } as Unbuffered);
    if (job === undefined) {
      spill();
      return table.becomeReady.all(seq);
    }
    remove.run(seq);
    return measured(job);
  }

  function save(job: BufferedJob, saved: string): void {
    row.update(job, { saved });
    if (!hasRoom(0)) spill();
  }

  /** Returns a statement whose last parameter is a `seq`. It calls `use` if that job is in the buffer. */
  function bySeq<Params extends SqlValue[]>(
    name: StatementName,
    use: (job: BufferedJob, ...params: Params) => Rows,
  ) {
    return (...params: Params): Rows => {
      const job = jobAt(params.at(-1));
      return job === undefined ? table[name].all(...params) : use(job, ...params);
    };
  }

  /** Returns the first rows of a list that begins in the table. */
  const firstOf = (stored: readonly SqlRow[], buffered: BufferedJob[], most: number, show = rowOf) => [
    ...stored,
    ...buffered.slice(0, most - stored.length).map(show),
  ];
  const firstReady = (name: StatementName) => (queue: number, level: number, most: number) =>
    firstOf(table[name].all(queue, level, most), ready(queue, level), most);

  const statements: BufferPart["statements"] = {
    addJob,
    becomeReady,
    firstReady: firstReady("firstReady"),
    peekReady: firstReady("peekReady"),
    readyOf(queue: number, level: number, after: number, most: number) {
      const later = ready(queue, level).filter(({ seq }) => seq > after);
      return firstOf(table.readyOf.all(queue, level, after, most), later, most, measured);
    },
    anyReady: (queue: number) => ready(queue)[0] ?? table.anyReady.get(queue),
    nextReady: (queue: number, most: number) =>
      [...table.nextReady.all(queue, most), ...ready(queue)]
        .sort((a, b) => Number(a.level) - Number(b.level))
        .slice(0, most),
    counts: (queue: number) => ({ ...counts.of(queue), ready: counts.of(queue).ready + ready(queue).length }),
    hold(queue: number, level: number, last: number) {
      const taken = ready(queue, level).filter(({ seq }) => seq <= last);
      for (const job of taken) row.update(job, { state: "held", attempts: job.attempts + 1 });
      return [...table.hold.all(queue, level, last), ...taken.map(rowOf)];
    },

    job: bySeq("job", rowOf),
    look: bySeq("look", rowOf),
    body: bySeq("body", rowOf),
    heldId: bySeq("heldId", rowOf),
    mailboxOf: bySeq("mailboxOf", rowOf),
    remove: bySeq("remove", (job) => row.edit().jobs.splice(jobs().indexOf(job), 1)),
    release: bySeq("release", (job) => row.update(job, { state: "ready", attempts: job.attempts - 1 })),
    save: bySeq("save", save),
    saveNewer: bySeq("saveNewer", (job, saved: string) => {
      if (saved >= (job.saved ?? "")) save(job, saved);
    }),
    append(seq: number, part: number, text: string) {
      const job = jobAt(seq);
      if (job !== undefined && hasRoom(text.length)) return save(job, (job.saved ?? "") + text);
      // A small job takes the text in its own row, which saves a billed one.
      if (job === undefined && table.appendToSmall.get(text, MAX_CHARACTERS - text.length, seq)) return;
      // A job with rows in `eddy_appends` has to be in the table, or later texts would overtake them.
      if (job !== undefined) spill();
      table.append.run(seq, part, text);
    },
    keepDone: bySeq("keepDone", (job, ...[until, now, saved, added, result, knownUntil]: Done) =>
      keep.get(
        job.queue,
        until,
        now,
        result,
        knownUntil,
        ...valuesOf(withText(job, saved, added)),
        job.queue,
      ),
    ),
    // The job enters the table as delayed, which saves the rows of an update.
    retryLater: bySeq("retryLater", (job, ...[free, error, dueAt, retryAt, saved, added, mailbox]: Retry) => {
      const seq = (jobs().at(-1) as BufferedJob).seq + 1;
      const changes = { seq, state: "delayed", attempts: job.attempts - free, error };
      row.edit().jobs.splice(jobs().indexOf(job), 1);
      spill();
      store({ ...withText(job, saved, added), ...changes, mailbox: mailbox ?? job.mailbox }, dueAt, retryAt);
    }),

    withChosenId: (queue: number, id: string) => [
      ...table.withChosenId.all(queue, id),
      ...withId(queue, id).filter((job) => job.dedupe_ms !== null),
    ],
    withGeneratedId: (queue: number, id: string) => [
      ...table.withGeneratedId.all(queue, id),
      ...withId(queue, id).filter((job) => job.dedupe_ms === null),
    ],
    holdersOfId: (queue: number, id: string) => [
      ...table.holdersOfId.all(queue, id),
      ...withId(queue, id)
        .filter(({ dedupe_ms, state }) => dedupe_ms !== null && (dedupe_ms >= 0 || state === "ready"))
        .map(({ seq, dedupe_ms }) => ({ seq, lasts: Number(dedupe_ms) >= 0 ? 1 : 0 })),
    ],
  };
  return { statements, spill, flag: JOBS };
}

function lengthOf(job: { body: string | Uint8Array; headers: string; saved: string | null }): number {
  return job.body.length + job.headers.length + (job.saved?.length ?? 0);
}

function withText(job: BufferedJob, saved: Text, added: Text): BufferedJob {
  return { ...job, saved: saved ?? (added === null ? job.saved : (job.saved ?? "") + added) };
}

function bodyOf({ body, isBase64 }: BufferedJob): string | Uint8Array {
  return isBase64 ? fromBase64(body) : body;
}

/** Returns a job with the columns that statements select. */
function rowOf(job: BufferedJob): SqlRow {
  return { ...job, body: bodyOf(job) };
}

function bytesIn(value: string | Uint8Array): number {
  return (typeof value === "string" ? encoder.encode(value) : value).length;
}

/** Returns the values of the shared columns. */
function valuesOf(job: BufferedJob): SqlValue[] {
  return [job.level, job.attempts, job.enqueued_at, job.id, job.headers, job.saved, bodyOf(job)];
}
