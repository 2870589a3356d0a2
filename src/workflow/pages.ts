/**
 * The records that hold a journal once it has outgrown its job. Together its pages are one text, with an entry
 * on each line. Each page is written once.
 *
 * One more record names the job that owns the pages. It comes due from time to time, so that a worker can delete
 * the pages of a job that is gone.
 *
 * @module
 */
import {
  type BrokerQueue,
  type Commit,
  MOST_RECORD_LENGTH,
  type RecordPage,
  type RecordQuery,
} from "../broker.ts";
import { byteLength } from "../define/body.ts";
import type { Entry, SavedRun } from "../define/saved_run.ts";

export type Write = NonNullable<Commit<never>["writes"]>[number];

/** Begins the names of owners and pages. */
export const RUN_PREFIX = "run:";
/** An owner first comes due after this time, in milliseconds. */
export const FIRST_SWEEP_MS = 600_000;

/** The value of an owner record. */
export interface Owner {
  /** The stored id of the job. Unset if the pages are known to be of no more use. */
  readonly job?: string | undefined;
  /** When the first page was written, in Unix milliseconds. */
  readonly at: number;
}

export function ownerName(run: string): string {
  return RUN_PREFIX + run;
}

export function pageName(run: string, page: number): string {
  return `${ownerName(run)}:${page}`;
}

/** Returns the pages for a text, from the number `first` on. */
export function toPages(run: string, first: number, text: string): Write[] {
  const pages: Write[] = [];
  for (let start = 0; start < text.length; ) {
    let value = text.slice(start, start + MOST_RECORD_LENGTH);
    if (!value.isWellFormed()) value = value.slice(0, -1);
    pages.push({ name: pageName(run, first + pages.length), version: "1", value });
    start += value.length;
  }
  return pages;
}

export interface StoredJournal {
  readonly entries: readonly Entry[];
  /** The size of its pages, and that of their last part. */
  readonly pageBytes: number;
  readonly partBytes: number;
}

/** Thrown if the store has lost a part of a journal. */
export class JournalLostError extends Error {}

/** Returns all entries of a run. Makes a request for each part of its pages. */
export async function readJournal(
  { run = "", journal, pages = 0, parts = [] }: SavedRun,
  read: (query: RecordQuery) => Promise<RecordPage>,
): Promise<StoredJournal> {
  const entries = [...(journal?.entries ?? [])];
  let [pageBytes, partBytes, rest] = [0, 0, ""];
  for (const [index, first] of pages === 0 ? [] : parts.entries()) {
    const length = (parts[index + 1] ?? pages) - first;
    const names = Array.from({ length }, (_, page) => pageName(run, first + page));
    const { records } = await read({ kind: "named", names });
    const values = new Map(records.map(({ name, value }) => [name, value]));
    partBytes = 0;
    for (const name of names) {
      const value = values.get(name);
      if (value === undefined) throw new JournalLostError(`The store lacks the journal's record ${name}`);
      const lines = (rest + value).split("\n");
      rest = lines.pop() as string;
      for (const line of lines) entries.push(JSON.parse(line));
      partBytes += byteLength(value);
    }
    pageBytes += partBytes;
  }
  return { entries, pageBytes, partBytes };
}

/** Deletes a run's pages, and then their owner. So a worker finds them again if this is interrupted. */
export async function deletePages(
  queue: Pick<BrokerQueue, "readRecords" | "writeRecords">,
  run: string,
): Promise<void> {
  const name = ownerName(run);
  const queries: RecordQuery[] = [
    { kind: "range", after: `${name}:`, before: `${name};` },
    { kind: "named", names: [name] },
  ];
  for (const query of queries) {
    for (let hasMore = true; hasMore; ) {
      const page = await queue.readRecords?.(query);
      if (!page?.records.length) break;
      const writes = page.records.map(({ name, version }) => ({
        name,
        ifVersion: version,
        version,
        value: undefined,
      }));
      hasMore = (await queue.writeRecords?.(writes, [])) === false || page.hasMore;
    }
  }
}
