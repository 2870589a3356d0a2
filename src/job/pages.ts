/**
 * The records that hold a journal once it has outgrown its job. Together its pages are one text, with an entry
 * on each line. Each page is written once. A run's stream has pages too, under an id of its own.
 *
 * One more record names the job that owns the pages. It comes due from time to time, so that a worker can
 * delete the pages of a job that is gone.
 *
 * @module
 */
import {
  type Broker,
  type Commit,
  type FullQueue,
  MAX_RECORD_LENGTH,
  MAX_RECORDS,
  type QueueRecord,
  type RecordPage,
  type RecordQuery,
  type RecordWrite,
  supports,
} from "../broker.ts";
import { byteLength } from "../define/body.ts";
import type { Send } from "../util/async.ts";
import { assertReadable, parseEntry } from "./journal_faults.ts";
import type { JournalEntry, SavedRun } from "./saved_run.ts";

export type Write = NonNullable<Commit<never>["writes"]>[number];

/** Begins the names of owners and pages. */
export const RUN_PREFIX = "run:";
/** The range of the owners' names. A semicolon sorts right after a colon. */
export const OWNERS = { after: "run:owner:", before: "run:owner;" } as const;
export const PAGE_VERSION = "1";
/** Each page of a stream holds this many characters, as JSON. */
export const STREAM_PAGE_LENGTH = 16_000;
/** An owner first comes due after this time, in milliseconds. */
export const FIRST_SWEEP_MS = 600_000;

/**
 * Returns how long an owner must outlast the use of its pages, in milliseconds. Without `atomic`, a worker
 * that has lost the run may still add a page.
 */
export function lateWritesMs(broker: Pick<Broker, "capabilities">): number {
  return supports(broker, "atomic") ? 0 : FIRST_SWEEP_MS;
}

export interface Owner {
  /** The stored id of the job. Unset if the pages are known to be of no more use. */
  readonly job?: string | undefined;
  /** The marks of the keys that the job belongs to, by which an erase finds the pages. See `key_marks.ts`. */
  readonly marks?: string | undefined;
  /** When the first page was written, in Unix milliseconds. */
  readonly at: number;
  /** At least this many pages exist. They can be deleted without reading them. */
  readonly pages?: number | undefined;
  /** True if the last lookup did not find the job. */
  readonly wasMissed?: true;
  /** True while `eddy move` brings the job. */
  readonly isArriving?: true;
}

/** Returns the ids under which a run keeps pages, with the number of those. */
export function pagesOfRun({ run, pages = 0, stream }: SavedRun): Map<string, number> {
  const counts = new Map(run === undefined ? [] : [[run, pages]]);
  return stream === undefined ? counts : counts.set(stream.id, stream.pages);
}

export function ownerName(run: string): string {
  return OWNERS.after + run;
}

/** Returns the write that replaces an owner record, or adds one. */
export function ownerWrite(
  { name, version }: { readonly name: string; readonly version?: string },
  owner: Owner,
  dueInMs: number,
): RecordWrite {
  const next = String((Number(version) || 0) + 1);
  return { name, ifVersion: version, version: next, value: JSON.stringify(owner), dueInMs };
}

export function pageName(run: string, page: number): string {
  return pagesOf(run).after + page;
}

/** Returns the range of the names of a run's pages. */
export function pagesOf(run: string): { readonly after: string; readonly before: string } {
  return { after: `${RUN_PREFIX}${run}:`, before: `${RUN_PREFIX}${run};` };
}

/** Returns the pages for a text, from the number `first` on. */
export function toPages(run: string, first: number, text: string): Write[] {
  const pages: Write[] = [];
  for (let start = 0; start < text.length;) {
    let value = text.slice(start, start + MAX_RECORD_LENGTH);
    if (!value.isWellFormed()) value = value.slice(0, -1);
    pages.push({ name: pageName(run, first + pages.length), version: PAGE_VERSION, value });
    start += value.length;
  }
  return pages;
}

/** The first pages of a journal. */
export interface ReadPages {
  readonly count: number;
  readonly entries: readonly (JournalEntry | null)[];
  /** The text of the last page, and the line that it leaves incomplete. */
  readonly last: string;
  readonly rest: string;
  /** The size of all pages, and that of their last part. */
  readonly bytes: number;
  readonly partBytes: number;
}

export interface StoredJournal {
  readonly entries: readonly JournalEntry[];
  readonly pages: ReadPages;
}

const NO_PAGES: ReadPages = { count: 0, entries: [], last: "", rest: "", bytes: 0, partBytes: 0 };

/**
 * Returns all entries of a run. Makes a request for each part of its pages.
 *
 * @param known the result of an earlier read. Only its last page is read again, in case the store has lost it.
 * @throws {UnreadableJournalError}
 */
export async function readJournal(
  saved: SavedRun,
  read: (query: RecordQuery) => Promise<RecordPage>,
  known: ReadPages = NO_PAGES,
): Promise<StoredJournal> {
  const { run = "", journal, pages: count = 0, parts = [0], tail = "" } = saved;
  if (known.count > count) return readJournal(saved, read);
  const paged = [...known.entries];
  let { last, rest, bytes, partBytes } = known;
  for (const [index, begin] of parts.entries()) {
    const first = Math.max(begin, known.count - 1);
    const length = (parts[index + 1] ?? count) - first;
    if (length <= 0) continue;
    const names = Array.from({ length }, (_, page) => pageName(run, first + page));
    const { records } = await read({ kind: "named", names });
    const values = new Map(records.map(({ name, value }) => [name, value]));
    if (first >= known.count) partBytes = 0;
    else if (values.get(names.shift() as string) !== last) return readJournal(saved, read);
    for (const name of names) {
      // A missing page reads as a line that is no entry.
      const value = values.get(name) ?? "?\n";
      const lines = (rest + value).split("\n");
      [last, rest] = [value, lines.pop() as string];
      for (const line of lines) paged.push(parseEntry(line));
      const size = byteLength(value);
      partBytes += size;
      bytes += size;
    }
  }
  const entries = [...(journal?.entries ?? []), ...paged];
  for (const line of tail.split("\n").slice(0, -1)) entries.push(parseEntry(line));
  assertReadable(entries);
  return { entries, pages: { count, entries: paged, last, rest, bytes, partBytes } };
}

/** Returns the writes that delete the first pages of a run. */
export function pageDeletions(run: string, count = 0): RecordWrite[] {
  const deletion = { ifVersion: PAGE_VERSION, version: PAGE_VERSION, value: undefined };
  return Array.from({ length: count }, (_, page) => ({ name: pageName(run, page), ...deletion }));
}

interface DeleteOptions {
  readonly send?: Send;
  /** Above 0, the owner stays, and has a worker delete the pages again after this many milliseconds. */
  readonly keepOwnerMs?: number;
}

/**
 * Deletes a run's pages, and then their owner. So a worker finds them again if this is interrupted.
 *
 * @param known is the number of pages that need not be read first.
 */
export async function deletePages(
  queue: Pick<FullQueue, "readRecords" | "writeRecords">,
  run: string,
  known = 0,
  { send = (_, call) => call(), keepOwnerMs = 0 }: DeleteOptions = {},
): Promise<void> {
  const remove = (records: readonly Omit<QueueRecord, "value">[]): Promise<boolean> => {
    const writes = records.map(({ name, version }) =>
      keepOwnerMs > 0 && name === ownerName(run)
        ? ownerWrite({ name, version }, { at: 0 }, keepOwnerMs)
        : { name, ifVersion: version, version, value: undefined },
    );
    return send("writeRecords", () => queue.writeRecords(writes, []));
  };
  const pages = pageDeletions(run, known);
  while (pages.length > 0) if (!(await remove(pages.splice(0, MAX_RECORDS)))) break;
  const queries: RecordQuery[] = [
    { kind: "range", ...pagesOf(run) },
    { kind: "named", names: [ownerName(run)] },
  ];
  for (const query of queries) {
    for (let hasMore = true; hasMore;) {
      const page = await send("readRecords", () => queue.readRecords(query));
      if (page.records.length === 0) break;
      hasMore = !(await remove(page.records)) || page.hasMore;
    }
  }
}
