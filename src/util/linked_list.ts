/**
 * A linked list for things that are added and removed all the time.
 *
 * A `Set` copies itself every few removals, and its old copies keep what was in them alive until the next
 * full garbage collection. For short jobs that is tens of megabytes.
 *
 * @module
 */

/** Base class of what can be in a {@linkcode Chain}, in one at a time. */
export class Chained {
  before: Chained | undefined;
  after: Chained | undefined;
  chain: object | undefined;
}

/** A list in the order of adding. */
export class Chain<T extends Chained> {
  #first: Chained | undefined;
  #last: Chained | undefined;
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** Adds it at the end. */
  add(link: T): void {
    link.chain = this;
    link.before = this.#last;
    if (this.#last === undefined) this.#first = link;
    else this.#last.after = link;
    this.#last = link;
    this.#size += 1;
  }

  /** Removes it. Returns false if it was not in the list. */
  delete(link: T): boolean {
    if (link.chain !== this) return false;
    const { before, after } = link;
    if (before === undefined) this.#first = after;
    else before.after = after;
    if (after === undefined) this.#last = before;
    else after.before = before;
    link.before = undefined;
    link.after = undefined;
    link.chain = undefined;
    this.#size -= 1;
    return true;
  }

  /** Returns a copy of the list, so that entries may be removed while it is read. */
  all(): T[] {
    const all: T[] = [];
    for (let link = this.#first; link !== undefined; link = link.after) all.push(link as T);
    return all;
  }

  /** Returns the first that passes. */
  find(passes: (link: T) => boolean): T | undefined {
    let link = this.#first;
    while (link !== undefined && !passes(link as T)) link = link.after;
    return link as T | undefined;
  }

  /** Removes all. */
  clear(): void {
    for (const link of this.all()) this.delete(link);
  }
}
