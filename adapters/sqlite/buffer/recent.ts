/**
 * Entries that are kept for some minutes, and rarely change. The buffer's row has only the newest, so
 * that it stays quick to write. The others are in pages, which are further rows of `eddy_buffer`.
 *
 * @module
 */

import type { SqlDriver, SqlStatement } from "../connection/driver.ts";
import type { BufferedEntry, RecentContents } from "./contents.ts";
import type { BufferRow } from "./row.ts";

const PAGE_ENTRIES = 64;
const MAX_PAGES = 96;

export class RecentEntries {
  readonly #row: BufferRow;
  readonly #name: "seen" | "endedLeases";
  readonly #select: SqlStatement;
  readonly #insert: SqlStatement;
  readonly #delete: SqlStatement;
  /** A page never changes, and its number is random. So these copies stay right after a rollback. */
  readonly #loaded = new Map<number, ReadonlyMap<string, BufferedEntry>>();

  constructor(row: BufferRow, name: "seen" | "endedLeases", prepare: SqlDriver["prepare"]) {
    this.#row = row;
    this.#name = name;
    this.#select = prepare("SELECT contents FROM eddy_buffer WHERE n = ?");
    this.#insert = prepare("INSERT INTO eddy_buffer (n, contents) VALUES (random() >> 12, ?) RETURNING n");
    this.#delete = prepare("DELETE FROM eddy_buffer WHERE n = ?");
  }

  /** Returns an entry. It may have expired. */
  get(key: string): BufferedEntry | undefined {
    const n = this.#pageWith(key);
    return n === undefined
      ? this.#row.read()[this.#name].newest.find(([one]) => one === key)
      : this.#page(n).get(key);
  }

  /** Adds an entry with a new key. Returns false if there is no room. */
  add(...entry: BufferedEntry): boolean {
    const { newest, pages } = this.#edit();
    if (pages.length >= MAX_PAGES) return false;
    if (newest.push(entry) >= PAGE_ENTRIES) this.#addPage(newest.splice(0));
    return true;
  }

  /** Returns false if there is no such entry. */
  delete(key: string): boolean {
    if (this.get(key) === undefined) return false;
    const others = (entries: BufferedEntry[]) => entries.filter(([one]) => one !== key);
    const n = this.#pageWith(key);
    if (n === undefined) this.#edit().newest = others(this.#edit().newest);
    else this.#addPage(others(this.#takePage(n)));
    return true;
  }

  deleteExpired(now: number): void {
    const contents = this.#edit();
    contents.newest = contents.newest.filter(([, until]) => until > now);
    for (const [n, until] of contents.pages) if (until <= now) this.#takePage(n);
  }

  /** Removes and returns all entries. */
  takeAll(): BufferedEntry[] {
    const { newest, pages } = this.#edit();
    return [...pages.flatMap(([n]) => this.#takePage(n)), ...newest.splice(0)];
  }

  #edit(): RecentContents {
    return this.#row.edit()[this.#name];
  }

  #pageWith(key: string): number | undefined {
    return this.#row.read()[this.#name].pages.find(([n]) => this.#page(n).has(key))?.[0];
  }

  #page(n: number): ReadonlyMap<string, BufferedEntry> {
    let page = this.#loaded.get(n);
    if (page === undefined) {
      const entries: BufferedEntry[] = JSON.parse(String(this.#select.get(n)?.contents));
      page = new Map(entries.map((entry) => [entry[0], entry]));
      this.#loaded.set(n, page);
    }
    return page;
  }

  #addPage(entries: readonly BufferedEntry[]): void {
    const n = Number(this.#insert.get(JSON.stringify(entries))?.n);
    this.#edit().pages.push([n, Math.max(0, ...entries.map(([, until]) => until))]);
  }

  #takePage(n: number): BufferedEntry[] {
    const entries = [...this.#page(n).values()];
    this.#edit().pages = this.#edit().pages.filter(([other]) => other !== n);
    this.#delete.run(n);
    this.#loaded.delete(n);
    return entries;
  }
}
