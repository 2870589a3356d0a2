/**
 * The main row of `eddy_buffer`, which holds the buffer as JSON.
 *
 * @module
 */

import type { SqlDriver, SqlStatement } from "../connection/driver.ts";
import type { BufferContents, RecentContents } from "./contents.ts";

const NONE: RecentContents = { newest: [], pages: [] };
const EMPTY = JSON.stringify({
  jobs: [],
  leases: [],
  endedLeases: NONE,
  seen: NONE,
  queues: {},
  counts: {},
} satisfies BufferContents);

/**
 * Reads the row once in each transaction, and writes it once if it has changed. A copy in memory would not
 * do, because the application may roll back a transaction of its own around ours.
 */
export class BufferRow {
  readonly #driver: Pick<SqlDriver, "transaction">;
  readonly #select: SqlStatement;
  readonly #store: SqlStatement;
  /** Saves parsing while the stored text stays the same. */
  #parsed: { readonly text: string; readonly contents: BufferContents } | undefined;
  /** The contents, once this transaction has read them. */
  #current: BufferContents | undefined;
  #isChanged = false;
  #depth = 0;

  constructor(driver: Pick<SqlDriver, "prepare" | "transaction">) {
    this.#driver = driver;
    this.#select = driver.prepare("SELECT contents FROM eddy_buffer WHERE n = 1");
    this.#store = driver.prepare("INSERT OR REPLACE INTO eddy_buffer (n, contents) VALUES (1, ?)");
  }

  /** Returns the contents. Call within a transaction. */
  read(): BufferContents {
    if (this.#current !== undefined) return this.#current;
    const text = String(this.#select.get()?.contents ?? EMPTY);
    if (this.#parsed?.text !== text) this.#parsed = { text, contents: JSON.parse(text) };
    this.#current = this.#parsed.contents;
    return this.#current;
  }

  /** Returns the contents, and has them stored at the end of the transaction. */
  edit(): BufferContents {
    const contents = this.read();
    this.#isChanged = true;
    return contents;
  }

  /** Changes some fields of a part of the contents. */
  update<T extends object>(part: T, fields: Partial<T>): T {
    this.edit();
    return Object.assign(part, fields);
  }

  transaction<T>(fn: () => T): T {
    // The changes of an outer transaction have to survive a failure of this one.
    this.#flush();
    this.#depth += 1;
    try {
      return this.#driver.transaction(() => {
        const result = fn();
        this.#flush();
        return result;
      });
    } catch (error) {
      this.#parsed = undefined;
      this.#isChanged = false;
      throw error;
    } finally {
      this.#depth -= 1;
      this.#current = undefined;
    }
  }

  /** Runs `fn` in the open transaction, or in a new one. */
  within<T>(fn: () => T): T {
    return this.#depth > 0 ? fn() : this.transaction(fn);
  }

  #flush(): void {
    if (!this.#isChanged) return;
    const contents = this.read();
    const text = JSON.stringify(contents);
    if (text !== this.#parsed?.text) this.#store.run(text);
    this.#parsed = { text, contents };
    this.#isChanged = false;
  }
}
