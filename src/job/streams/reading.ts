/**
 * Reads a job's stream. Its end is saved with the job. The earlier text of a run is in pages of equal length,
 * which never change.
 *
 * @module
 */
import type { FullQueue } from "../../broker.ts";
import { pageName, STREAM_PAGE_LENGTH } from "../pages.ts";
import type { Saved } from "../saved.ts";
import { MAX_OUTPUT, textOf } from "./chunks.ts";
import type { UnsavedText } from "./live.ts";

/** One read has to cover the reader's text that is not final, and the longest value after that. */
const MAX_PAGES = Math.ceil((2.5 * MAX_OUTPUT) / STREAM_PAGE_LENGTH);

/** A stretch of a stream. Positions count characters from the stream's beginning. */
export interface StreamText {
  /** Differs between the streams of runs. Empty for a plain job. */
  readonly id: string;
  readonly draft: string | undefined;
  readonly start: number;
  readonly text: string;
  /** The text before this position is never taken back. */
  readonly final: number;
  /** True if more pages follow. */
  readonly hasMore: boolean;
}

/** Returns a stretch that begins at `from` or before. Makes a request only if that is within the pages. */
export async function readStream(
  queue: FullQueue,
  { stream, draft, output }: Saved,
  from: number,
): Promise<StreamText> {
  const { id = "", pages = 0 } = stream ?? {};
  const first = Math.min(pages, Math.floor(from / STREAM_PAGE_LENGTH));
  const length = Math.min(pages - first, MAX_PAGES);
  const names = Array.from({ length }, (_, page) => pageName(id, first + page));
  const { records = [] } = (length > 0 && (await queue.readRecords({ kind: "named", names }))) || {};
  if (records.length < length) throw new Error("The broker lacks a page of the stream");
  const values = new Map(records.map(({ name, value }) => [name, value]));
  const paged = names.map((name) => JSON.parse(values.get(name) as string)).join("");
  const hasMore = first + length < pages;
  const chunks = (!hasMore && output?.chunks) || [];
  const open = stream ? chunks.findIndex(([, , step]) => step !== undefined) : 0;
  const start = first * STREAM_PAGE_LENGTH;
  const final = start + paged.length + textOf(open < 0 ? chunks : chunks.slice(0, open)).length;
  return { id, draft, start, text: paged + textOf(chunks), final, hasMore };
}

/** Returns undefined for a text that no job has published. */
export function readUnsaved(published: string): UnsavedText | undefined {
  try {
    const [draft, at, text] = JSON.parse(published);
    return typeof text === "string" ? [draft, at, text] : undefined;
  } catch {
    return undefined;
  }
}

/** Adds a published text, if it continues the stretch. */
export function withUnsaved(stored: StreamText, unsaved: UnsavedText | undefined): StreamText {
  const end = stored.start + stored.text.length;
  if (unsaved === undefined || stored.hasMore) return stored;
  const [draft, at, text] = unsaved;
  return draft === stored.draft && at <= end
    ? { ...stored, text: stored.text + text.slice(end - at) }
    : stored;
}
