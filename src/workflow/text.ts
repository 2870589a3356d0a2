/**
 * Keeps track of what the broker has of a run, and writes what it lacks: lines for the job's saved text, and
 * pages once the journal or the stream has outgrown the job.
 *
 * @module
 */
import { MAX_RECORD_LENGTH, MAX_RECORDS, type Verdict } from "../broker.ts";
import { byteLength } from "../define/body.ts";
import { TooLargeError } from "../errors.ts";
import {
  FIRST_SWEEP_MS,
  type Owner,
  ownerName,
  PAGE_VERSION,
  pageName,
  type ReadPages,
  STREAM_PAGE_LENGTH,
  toPages,
  type Write,
} from "../job/pages.ts";
import { changeSaved, type Saved } from "../job/saved.ts";
import type { JournalEntry } from "../job/saved_run.ts";
import { textOf } from "../job/streams/chunks.ts";
import type { UnsavedText } from "../job/streams/live.ts";
import { lengthOf } from "./journal/inbox.ts";
import { RunOutput } from "./output.ts";

/** The most bytes of the first entries that stay with the job, if the broker can append. */
const MAX_INLINE = 200_000;
/** The same for a run with a stream, whose readers fetch the job again and again. */
const MAX_INLINE_IN_STREAM = 16_000;
/** If it cannot, each save uploads them again. So only this many characters of the last entries stay. */
const MAX_TAIL = 2_000;
/** A run with a stream keeps a tail too, so that a chat does not write a page for each turn. */
const MAX_TAIL_IN_STREAM = 8_000;
/** Lines may add this many characters besides entries before the text is rewritten. Streams read all lines. */
const MAX_OVERHEAD = 500_000;
const MAX_OVERHEAD_IN_STREAM = 2_000;
/** One request reads pages of about this many bytes. */
const PART_BYTES = 3_000_000;
/** A run waits for the broker when this many bytes are on their way. */
const MAX_UNCONFIRMED = 1_000_000;
/** A function cannot wait between two writes, so those may go this far. */
const MAX_WRITTEN_AT_ONCE = 3 * MAX_UNCONFIRMED;

interface Fields extends Omit<Saved, "journal" | "output"> {
  /** The size of the journal's pages. A stored run may have pages without it. */
  readonly pageBytes?: number | undefined;
}

interface TextDeps {
  readonly jobId: string;
  /** See `Owner.marks`. */
  readonly marks?: string | undefined;
  readonly canAppend: boolean;
  /** The most bytes of the saved text. */
  readonly roomBytes: number;
  /** Unix milliseconds. */
  now(): number;
  randomId(): string;
  /** True if the broker can publish. See `streams/live.ts`. */
  readonly hasDrafts: boolean;
}

/** All changes that the broker has not confirmed. */
interface TextChange extends Pick<Verdict, "isAppended" | "writes"> {
  readonly saved: string;
}

export class RunText {
  fields: Fields;
  /** The size of the journal. Until its pages are read, that may be an estimate. */
  bytes = 0;
  readonly #deps: TextDeps;
  #output: RunOutput;
  #hasOwnDraft = false;
  /** The entries that stay with the job, as JSON. */
  #inline: string[];
  /** The lines of the next page. */
  #unpaged: string;
  #pageBytes: number;
  #partBytes = 0;
  // The next four are not confirmed. Each has the version of its change.
  #changed = new Map<keyof Fields, number>();
  #inlineEdits: (readonly [version: number, at: number])[] = [];
  #outputEdits: (readonly [version: number, at: number])[] = [];
  #writes: (readonly [version: number, write: Write])[] = [];
  #confirmed: number;
  /** The characters that the broker has, and those that it needs. */
  #storedLength: number;
  #inlineLength = 0;
  #mustRewrite: boolean;
  #staysSmall = false;

  constructor({ journal, output, ...fields }: Saved, text: string | undefined, deps: TextDeps) {
    this.#deps = deps;
    this.fields = fields;
    this.#output = new RunOutput(output?.chunks);
    this.#inline = journal?.entries.map((entry) => JSON.stringify(entry)) ?? [];
    for (const line of this.#inline) this.#inlineLength += line.length;
    this.#unpaged = fields.tail ?? "";
    const { pages = 0, parts = [], pageBytes } = this.fields;
    this.#pageBytes = pageBytes ?? Math.min(pages * MAX_RECORD_LENGTH, parts.length * PART_BYTES);
    this.bytes = this.#inlineLength + this.#pageBytes + byteLength(this.#unpaged);
    this.#confirmed = this.version;
    this.#storedLength = text?.length ?? 0;
    this.#mustRewrite = fields.run === undefined;
  }

  /** Call once the pages were read. */
  loaded({ bytes: pageBytes, partBytes }: Pick<ReadPages, "bytes" | "partBytes">): void {
    this.bytes += pageBytes - this.#pageBytes;
    this.#pageBytes = pageBytes;
    this.#partBytes = partBytes;
  }

  /** Keeps the journal in pages from now on, because each claim downloads the job. Call before any change. */
  keepSmall(): void {
    this.#staysSmall = true;
    if (this.#inline.length === 0 || this.fields.pages) return;
    this.#unpaged = `${this.#inline.join("\n")}\n${this.#unpaged}`;
    [this.#inline, this.#inlineLength, this.#mustRewrite] = [[], 0, true];
  }

  /** The sizes that `loaded` takes. */
  get pageSizes(): Pick<ReadPages, "bytes" | "partBytes"> {
    return { bytes: this.#pageBytes, partBytes: this.#partBytes };
  }

  get version(): number {
    return this.fields.version ?? 0;
  }

  get hasChanges(): boolean {
    return this.version > this.#confirmed;
  }

  get #unconfirmedLength(): number {
    return this.#writes.reduce((sum, [, { value = "" }]) => sum + value.length, this.#unpaged.length);
  }

  get isFull(): boolean {
    return this.#unconfirmedLength >= MAX_UNCONFIRMED;
  }

  hasRoomFor(value: string): boolean {
    return !this.isFull || this.#unconfirmedLength + value.length <= 2 * MAX_UNCONFIRMED;
  }

  /** A line cannot remove a field, so no value may be undefined. */
  set(change: Fields): void {
    const names = (Object.keys(change) as (keyof Fields)[]).filter(
      (name) => JSON.stringify(change[name]) !== JSON.stringify(this.fields[name]),
    );
    if (names.length > 0) this.#change(change);
    for (const name of names) this.#changed.set(name, this.version);
  }

  #change(change: Fields = {}): number {
    this.fields = changeSaved(this.fields, change);
    return this.version;
  }

  add(entry: JournalEntry): void {
    const { canAppend, roomBytes } = this.#deps;
    const line = JSON.stringify(entry);
    const isPaged = this.#unpaged !== "" || (this.fields.pages ?? 0) > 0;
    this.bytes += byteLength(line);
    // The last worker may have published text that was never saved.
    if (this.fields.stream && !this.#hasOwnDraft) this.#beginDraft();
    if (entry.type === "halt" && entry.reason === "cancelled") this.set({ isCancelling: true });
    if (entry.type === "rewind" && this.fields.isCancelling) this.set({ isCancelling: false });
    this.#change();
    const mostInline = Math.min(this.fields.stream ? MAX_INLINE_IN_STREAM : MAX_INLINE, roomBytes / 4);
    if (canAppend && !isPaged && this.bytes <= mostInline) {
      this.#inlineEdits.push([this.version, this.#inline.push(line) - 1]);
      this.#inlineLength += line.length;
    } else this.#unpaged += `${line}\n`;
  }

  /** Adds to the stream. `step` names the running step that writes. */
  write(text: string, step: string | undefined): void {
    if (this.#unconfirmedLength > MAX_WRITTEN_AT_ONCE)
      throw new TooLargeError(
        "Cannot write more: the run has written megabytes at once. Await a step in between",
      );
    const at = this.#output.write(text, step);
    this.set({ stream: this.fields.stream ?? { id: this.#deps.randomId(), pages: 0 }, hasWritten: true });
    if (!this.#hasOwnDraft) this.#beginDraft();
    this.#outputChanged(at);
  }

  /** Keeps or removes the text of an attempt that has ended. */
  endOutput(step: string, isKept: boolean): void {
    const at = this.#output.end(step, isKept);
    if (at === undefined) return;
    if (!isKept) this.#beginDraft();
    this.#outputChanged(at);
  }

  #beginDraft(): void {
    if (this.#deps.hasDrafts) this.set({ draft: this.#deps.randomId() });
    this.#hasOwnDraft = true;
  }

  #outputChanged(at: number): void {
    const added = this.#output.takePages();
    const { id = "", pages = 0 } = this.fields.stream ?? {};
    // New pages move all positions.
    this.#outputEdits.push([this.#change(), added.length > 0 ? 0 : at]);
    if (added.length === 0) return;
    if (pages === 0) this.#writeOwner(id, { job: this.#deps.jobId, at: this.#deps.now() }, FIRST_SWEEP_MS);
    this.set({ stream: { id, pages: pages + added.length } });
    for (const [index, text] of added.entries())
      this.put({ name: pageName(id, pages + index), version: PAGE_VERSION, value: JSON.stringify(text) });
  }

  get hasUnsavedDraft(): boolean {
    return this.#changed.has("draft");
  }

  get unsavedText(): UnsavedText | undefined {
    const { draft, stream } = this.fields;
    const at = first(this.#outputEdits);
    if (draft === undefined || stream === undefined || at === Infinity) return undefined;
    return [draft, stream.pages * STREAM_PAGE_LENGTH + at, textOf(this.#output.editFrom(at).chunks)];
  }

  /** Begins an empty stream, and leaves the old pages to the sweeper. Call only just before a verdict. */
  clearStream(sweepInMs: number): void {
    const { id = "", pages = 0 } = this.fields.stream ?? {};
    if (pages > 0) this.#writeOwner(id, { at: this.#deps.now(), pages }, sweepInMs);
    this.#change({ stream: undefined, draft: undefined });
    this.#output = new RunOutput();
    this.#mustRewrite = true;
  }

  /** Begins an empty journal, and leaves the old pages to the sweeper. Call only just before a verdict. */
  clear(run: string, sweepInMs: number): void {
    const { run: old = "", pages = 0, progress, group, listing, early, hasTakenKept, stream } = this.fields;
    const { nextHeaders } = this.fields;
    if (pages > 0) this.#writeOwner(old, { at: this.#deps.now(), pages }, sweepInMs);
    // Versions begin again, so that they never outgrow their digits. A verdict replaces any text.
    this.fields = changeSaved(
      {},
      { run, progress, listing, early, hasTakenKept, stream, nextHeaders, ...(group && { group }) },
    );
    this.#confirmed = 0;
    this.#emptyJournal();
  }

  /** Empties the journal, but keeps its name, so new pages replace the old. Call just before a verdict. */
  truncate(): void {
    this.#change({ pages: undefined, parts: undefined, tail: undefined, pageBytes: undefined });
    this.#emptyJournal();
  }

  #emptyJournal(): void {
    [this.#inline, this.#inlineLength, this.#unpaged, this.#pageBytes, this.bytes] = [[], 0, "", 0, 0];
    this.#mustRewrite = true;
  }

  #writeOwner(id: string, owner: Owner, dueInMs: number): void {
    const name = ownerName(id);
    const version = owner.job === undefined ? "gone" : "new";
    this.put({ name, version, value: JSON.stringify({ ...owner, marks: this.#deps.marks }), dueInMs });
  }

  /** Adds a record to the next save or verdict. */
  put(write: Write): void {
    this.#writes = this.#writes.filter(([, { name }]) => name !== write.name);
    this.#writes.push([this.#change(), write]);
  }

  #cutPages(): void {
    const { run = "", pages = 0 } = this.fields;
    if (pages === 0) this.#writeOwner(run, { job: this.#deps.jobId, at: this.#deps.now() }, FIRST_SWEEP_MS);
    const added = toPages(run, pages, this.#unpaged);
    const parts = [...(this.fields.parts ?? [0])];
    for (const [index, { value = "" }] of added.entries()) {
      if (this.#partBytes >= PART_BYTES || pages + index - (parts.at(-1) as number) >= MAX_RECORDS) {
        parts.push(pages + index);
        this.#partBytes = 0;
      }
      const bytes = byteLength(value);
      this.#partBytes += bytes;
      this.#pageBytes += bytes;
    }
    this.#unpaged = "";
    this.set({ pages: pages + added.length, parts, pageBytes: this.#pageBytes });
    for (const write of added) this.#writes.push([this.version, write]);
  }

  /** Returns all changes that the broker has not confirmed. A newer change thus makes up for a lost one. */
  changes(): TextChange {
    const { stream } = this.fields;
    const mostTail = this.#staysSmall || !this.#deps.canAppend ? MAX_TAIL : stream ? MAX_TAIL_IN_STREAM : 0;
    if (this.#unpaged.length > mostTail) this.#cutPages();
    if (this.#unpaged !== (this.fields.tail ?? "")) this.set({ tail: this.#unpaged });
    const writes = this.#writes.length === 0 ? {} : { writes: this.#writes.map(([, write]) => write) };
    const needed = this.#inlineLength + this.#output.length + lengthOf(this.fields.early ?? []);
    const overhead = stream || this.#staysSmall ? Math.max(MAX_OVERHEAD_IN_STREAM, needed) : MAX_OVERHEAD;
    const isBloated = this.#storedLength - needed > Math.min(overhead, this.#deps.roomBytes / 4);
    if (this.#mustRewrite || isBloated || !this.#deps.canAppend)
      return { saved: this.#line(this.fields, 0, this.#output.length > 0 ? 0 : Infinity), ...writes };
    const fields = Object.fromEntries([...this.#changed.keys()].map((name) => [name, this.fields[name]]));
    const line = this.#line(
      { version: this.version, ...fields },
      first(this.#inlineEdits),
      first(this.#outputEdits),
    );
    return { saved: `\n${line}`, isAppended: true, ...writes };
  }

  #line(fields: Fields, inlineAt: number, outputAt: number): string {
    const json = JSON.stringify({
      ...fields,
      output: outputAt === Infinity ? undefined : this.#output.editFrom(outputAt),
    });
    if (inlineAt === Infinity) return json;
    return `${json.slice(0, -1)},"journal":{"at":${inlineAt},"entries":[${this.#inline.slice(inlineAt).join()}]}}`;
  }

  /** Call when the broker has stored the changes up to this version. */
  confirm(version: number, { saved, isAppended }: TextChange): void {
    const isLater = ([changedIn]: readonly [number, unknown]): boolean => changedIn > version;
    this.#confirmed = version;
    this.#storedLength = saved.length + (isAppended ? this.#storedLength : 0);
    this.#mustRewrite = false;
    this.#changed = new Map([...this.#changed].filter(([, changedIn]) => changedIn > version));
    this.#inlineEdits = this.#inlineEdits.filter(isLater);
    this.#outputEdits = this.#outputEdits.filter(isLater);
    this.#writes = this.#writes.filter(isLater);
  }
}

function first(edits: readonly (readonly [version: number, at: number])[]): number {
  return edits.reduce((least, [, at]) => Math.min(least, at), Infinity);
}
